import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Instance } from "../../api/types";
import { lxc } from "../../lib/command";
import { count, qualified, sentence } from "../../lib/format";
import { url } from "../../lib/url";
import { instanceUrl } from "../../state/instances";
import { can } from "../../state/rights";
import { Checkbox } from "../../ui/fields";
import { MemberPicker } from "../../ui/pickers";

type Power = "start" | "stop" | "restart";

const SHUTDOWN_SECONDS = 120;

/** Offers the actions that apply to at least one of the instances. */
export function InstanceButtons({ instances }: { instances: Instance[] }): JSX.Element {
  const having = (entitlement: string, statuses: string[]): Instance[] =>
    instances.filter((one) => can(one, entitlement) && statuses.includes(one.status));
  const button = (action: Power, statuses: string[]): JSX.Element | false => {
    const affected = having("can_update_state", statuses);
    return affected.length > 0 && <ActionButton action={power(action, affected)} />;
  };
  const deletable = having("can_delete", ["Stopped"]);

  return (
    <>
      {button("start", ["Stopped", "Frozen"])}
      {button("restart", ["Running"])}
      {button("stop", ["Running", "Frozen"])}
      {deletable.length > 0 && <ActionButton look="danger" action={remove(deletable)} />}
    </>
  );
}

export function move(instance: Instance): Action<{ target: string; restart: boolean }> {
  const { name, project, location, status } = instance;
  const isRunning = status === "Running";
  const canBeLive = isRunning && instance.type === "virtual-machine";
  return {
    title: `Move ${qualified(instance)}`,
    verb: "Move",
    description: `The instance and its snapshots leave ${location}.${isRunning && !canBeLive ? " It is copied first, and then restarts on the new member." : ""}`,
    initial: { target: "", restart: !canBeLive },
    form: ({ bind }) => (
      <>
        <MemberPicker except={location} {...bind("target")} />
        {canBeLive && (
          <Checkbox
            label="Restart"
            hint="Otherwise, the machine keeps running and its memory moves too."
            {...bind("restart")}
          />
        )}
      </>
    ),
    steps: ({ target, restart }) => [
      {
        command: lxc("move", [name], { target, stateless: isRunning && restart, project }),
        request: {
          method: "POST",
          url: url(instanceUrl(instance), { target }),
          body: { name, migration: true, live: !restart },
        },
      },
    ],
  };
}

function power(action: Power, instances: Instance[]): Action<{ force: boolean }> {
  const ephemeral = instances.filter((one) => one.ephemeral && action === "stop");
  return {
    title: `${sentence(action)} ${describe(instances)}`,
    verb: sentence(action),
    independent: true,
    initial: { force: false },
    form:
      action === "start"
        ? undefined
        : ({ bind }) => (
            <Checkbox
              label="Force"
              hint="Ends all processes at once, without a clean shutdown."
              {...bind("force")}
            />
          ),
    destroys: () =>
      ephemeral.length > 0 &&
      `Stopping deletes the ephemeral ${ephemeral.map(qualified).join(", ")} with all files.`,
    steps: ({ force }) =>
      instances.map((one) => ({
        subject: qualified(one),
        command: lxc(action, [one.name], { force, project: one.project }),
        request: {
          method: "PUT",
          url: instanceUrl(one, "/state"),
          body: {
            action: action === "start" && one.status === "Frozen" ? "unfreeze" : action,
            force,
            timeout: SHUTDOWN_SECONDS,
          },
        },
      })),
  };
}

function remove(instances: Instance[]): Action {
  return {
    title: `Delete ${describe(instances)}`,
    verb: "Delete",
    independent: true,
    initial: {},
    next: "/ui/instances",
    destroys: () =>
      `This deletes ${instances.map(qualified).join(", ")} with all files, snapshots and replicas. Custom volumes and off-site backups remain.`,
    steps: () =>
      instances.map((one) => ({
        subject: qualified(one),
        command: lxc("delete", [one.name], { project: one.project }),
        request: { method: "DELETE", url: instanceUrl(one) },
      })),
  };
}

function describe(instances: Instance[]): string {
  return instances.length === 1
    ? instances.map(qualified).join()
    : count(instances.length, "instance");
}
