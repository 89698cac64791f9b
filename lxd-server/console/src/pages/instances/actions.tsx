import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { ApiRequest } from "../../api/client";
import { checked } from "../../api/routes";
import type { Instance } from "../../api/types";
import { lxc } from "../../lib/command";
import { count, qualified, sentence } from "../../lib/format";
import { url } from "../../lib/url";
import { type InstanceName, instanceUrl, type ListedInstance } from "../../state/instances";
import { can } from "../../state/rights";
import { Checkbox } from "../../ui/fields";
import { MemberPicker } from "../../ui/pickers";

type Power = "start" | "stop" | "restart";

const SHUTDOWN_SECONDS = 120;

interface MoveValues {
  target: string;
  restart: boolean;
}

/** Offers the changes of the state that apply to at least one of the instances. */
export function PowerButtons({ instances }: { instances: ListedInstance[] }): JSX.Element {
  const button = (action: Power, statuses: string[]): JSX.Element | false => {
    const affected = instances.filter(
      (one) =>
        can(one, "can_update_state") &&
        statuses.includes(one.state?.waiting ? "Waiting" : one.status),
    );
    const skipped = `Its status or your permissions do not allow you to ${action} it.`;
    return (
      affected.length > 0 && (
        <ActionButton action={selecting(instances, skipped, power(action, affected))} />
      )
    );
  };

  return (
    <>
      {button("start", ["Stopped", "Frozen", "Waiting"])}
      {button("restart", ["Running"])}
      {button("stop", ["Running", "Frozen", "Waiting"])}
    </>
  );
}

export function isDeletable(instance: Instance): boolean {
  return can(instance, "can_delete") && instance.status === "Stopped";
}

export function isMovable(instance: Instance): boolean {
  return can(instance, "can_edit") && instance.status !== "Error";
}

export function move(...instances: Instance[]): Action<MoveValues> {
  const running = instances.filter(({ status }) => status === "Running");
  const hasMachines = running.some(({ type }) => type === "virtual-machine");
  const hasContainers = running.some(({ type }) => type !== "virtual-machine");
  const [origin, ...otherOrigins] = new Set(instances.map(({ location }) => location));

  return {
    title: `Move ${describe(instances)}`,
    verb: "Move",
    independent: true,
    description: [
      otherOrigins.length > 0
        ? "Instances that are already on the chosen member stay there."
        : `The data and the snapshots leave ${origin}.`,
      hasContainers && "A running container is copied first, and then restarts on the new member.",
    ]
      .filter(Boolean)
      .join(" "),
    initial: { target: "", restart: false },
    form: ({ bind }) => (
      <>
        <MemberPicker except={otherOrigins.length > 0 ? undefined : origin} {...bind("target")} />
        {hasMachines && (
          <Checkbox
            label="Restart"
            hint="Otherwise, a virtual machine keeps running and its memory moves too."
            {...bind("restart")}
          />
        )}
      </>
    ),
    steps: (values) =>
      instances
        .filter(({ location }) => values.target && location !== values.target)
        .map((one) => ({ ...moveStep(one, values), subject: qualified(one) })),
  };
}

function moveStep(instance: Instance, { target, restart }: MoveValues): Step {
  const { name, project } = instance;
  const isRunning = instance.status === "Running";
  const live = isRunning && instance.type === "virtual-machine" && !restart;
  return {
    command: lxc("move", [name], { target, stateless: isRunning && !live, project }),
    request: checked({
      method: "POST",
      url: url(instanceUrl(instance), { target }),
      body: { name, migration: true, live },
    }),
  };
}

export function stateRequest(
  instance: InstanceName,
  action: Power | "unfreeze",
  force = false,
): ApiRequest {
  return checked({
    method: "PUT",
    url: instanceUrl(instance, "/state"),
    body: { action, force, timeout: SHUTDOWN_SECONDS },
  });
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
        command: lxc(action, [one.name], {
          force,
          timeout: action !== "start" && !force && String(SHUTDOWN_SECONDS),
          project: one.project,
        }),
        request: stateRequest(
          one,
          action === "start" && one.status === "Frozen" ? "unfreeze" : action,
          force,
        ),
      })),
  };
}

export function remove(instances: Instance[]): Action {
  return {
    title: `Delete ${describe(instances)}`,
    verb: "Delete",
    independent: true,
    initial: {},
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

/** Lets an action also report the selected instances to which it does not apply. */
export function selecting<V>(instances: Instance[], skipped: string, action: Action<V>): Action<V> {
  return { ...action, selection: { subjects: instances.map(qualified), skipped } };
}

export function describe(instances: Instance[]): string {
  return instances.length === 1
    ? instances.map(qualified).join()
    : count(instances.length, "instance");
}
