import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { Instance, InstanceSnapshot } from "../../api/types";
import { lxc } from "../../lib/command";
import { date, qualified } from "../../lib/format";
import { path, url } from "../../lib/url";
import { instanceKey, instanceUrl } from "../../state/instances";
import { useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { Select, TextField } from "../../ui/fields";
import { Card } from "../../ui/layout";
import { Empty, Loaded } from "../../ui/status";
import { Table } from "../../ui/table";
import { describe } from "./actions";

/** Without this mode, the API leaves out the volumes, as LXD does. */
const WITH_VOLUMES = "all-exclusive";

export function Snapshots({ instance }: { instance: Instance }): JSX.Element {
  const result = useQuery<InstanceSnapshot[]>(instanceUrl(instance, "/snapshots?recursion=1"), {
    on: /^instance-snapshot-/,
  });
  const mayManage = can(instance, "can_manage_snapshots");
  const buttons = (snapshot: InstanceSnapshot): JSX.Element => (
    <>
      {can(instance, "can_edit") && <ActionButton action={restore(instance, snapshot)} />}
      {mayManage && <ActionButton look="danger" action={remove(instance, snapshot)} />}
    </>
  );

  return (
    <Card
      title="Snapshots"
      actions={
        mayManage && (
          <ActionButton
            look="primary"
            label="Create snapshot"
            action={createSnapshot([instance])}
          />
        )
      }
    >
      <Loaded result={result}>
        {(snapshots) => (
          <Table
            label="Snapshots"
            rows={[...snapshots].reverse()}
            rowKey={({ name }) => name}
            empty={
              <Empty icon="layers" title="No snapshots">
                A snapshot keeps the files and the configuration, so that you can return to them.
              </Empty>
            }
            columns={[
              { title: "Name", text: ({ name }) => name },
              { title: "Created", cell: (one) => date(one.created_at) },
              { title: "Expires", cell: (one) => date(one.expires_at), kind: "detail" },
              { title: "Actions", cell: buttons, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

export function createSnapshot(instances: Instance[]): Action<{ name: string }> {
  return {
    title: `Create a snapshot of ${describe(instances)}`,
    verb: "Create",
    description: "A snapshot includes the volumes that only its instance uses.",
    independent: true,
    initial: { name: "" },
    form: ({ bind }) => <TextField label="Name" placeholder="Automatic" {...bind("name")} />,
    steps: ({ name }) =>
      instances.map((one) => ({
        id: instanceKey(one),
        subject: qualified(one),
        command: lxc("snapshot", [one.name, name.trim()].filter(Boolean), { project: one.project }),
        request: checked({
          method: "POST",
          url: instanceUrl(one, "/snapshots"),
          body: { name: name.trim(), disk_volumes_mode: WITH_VOLUMES },
        }),
      })),
  };
}

function restore(instance: Instance, snapshot: InstanceSnapshot): Action<{ mode: string }> {
  const { name, created_at } = snapshot;
  const volumes = volumesIn(snapshot);
  const loss = `${qualified(instance)} loses all changes to its files and its configuration since ${date(created_at)}.`;
  const step = (mode: string): Step => ({
    command: lxc("restore", [instance.name, name], {
      "disk-volumes": mode,
      project: instance.project,
    }),
    request: checked({
      method: "PUT",
      url: instanceUrl(instance),
      body: { restore: name, restore_disk_volumes_mode: mode },
    }),
  });

  return {
    title: `Restore snapshot ${name}`,
    verb: "Restore",
    initial: { mode: "" },
    description: instance.status === "Running" ? "The instance restarts." : undefined,
    // Either choice can surprise, so none is the default.
    form: volumes
      ? ({ bind }) => (
          <Select
            label="Volumes"
            hint={`The snapshot includes ${volumes}.`}
            blank="Choose…"
            options={[
              { value: WITH_VOLUMES, label: "Restore them too" },
              { value: "root", label: "Keep their present contents" },
            ]}
            {...bind("mode")}
          />
        )
      : undefined,
    destroys: ({ mode }) =>
      mode === WITH_VOLUMES ? `${loss} The later changes to ${volumes} are lost too.` : loss,
    steps: ({ mode }) => (volumes && !mode ? [] : [step(mode)]),
  };
}

function remove(instance: Instance, snapshot: InstanceSnapshot): Action {
  const { name } = snapshot;
  const volumes = volumesIn(snapshot);
  const address = instanceUrl(instance, path`/snapshots/${name}`);

  return {
    title: `Delete snapshot ${name}`,
    verb: "Delete",
    initial: {},
    destroys: () =>
      `This deletes the snapshot ${name} of ${qualified(instance)}${volumes && `, and its snapshots of ${volumes}`}.`,
    steps: () => [
      {
        command: lxc("delete", [`${instance.name}/${name}`], { project: instance.project }),
        request: { method: "DELETE", url: url(address, { "disk-volumes": WITH_VOLUMES }) },
      },
    ],
  };
}

/** Returns the names of the volumes that a snapshot includes, or an empty text. */
function volumesIn({ config, expanded_devices }: InstanceSnapshot): string {
  const disks = Object.keys(JSON.parse(config["volatile.attached_volumes"] ?? "{}"));
  return disks.map((disk) => expanded_devices[disk]?.source?.split("/")[0] ?? disk).join(", ");
}
