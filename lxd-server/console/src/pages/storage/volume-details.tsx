// The size and the snapshots of a custom volume.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { Volume, VolumeSnapshot } from "../../api/types";
import { lxc } from "../../lib/command";
import { bytes, date } from "../../lib/format";
import { parseSize } from "../../lib/size";
import { path } from "../../lib/url";
import { useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { useRoute } from "../../state/route";
import { TextField } from "../../ui/fields";
import { SizeField } from "../../ui/size";
import { Loaded } from "../../ui/status";
import { Table } from "../../ui/table";
import { memberOf, type VolumePlace, volumeUrl } from "./volumes";

export function VolumeDetails({ item }: { item: Volume }): JSX.Element | null {
  // A caller may only know a shared volume through the project that borrows it.
  const project = useRoute().params.get("project") ?? item.project;
  const place = { name: item.name, pool: item.pool ?? "", target: memberOf(item), project };
  const isWritable = item.content_type !== "iso";
  const result = useQuery<VolumeSnapshot[]>(
    isWritable && volumeUrl(place, "/snapshots?recursion=1"),
    {
      on: /^storage-volume-snapshot-/,
    },
  );
  if (!isWritable) {
    return null;
  }

  const mayEdit = can(item, "can_edit");
  const mayManage = can(item, "can_manage_snapshots");
  const buttons = (snapshot: VolumeSnapshot): JSX.Element => (
    <>
      {mayEdit && <ActionButton action={restore(place, snapshot)} />}
      {mayManage && <ActionButton look="danger" action={remove(place, snapshot)} />}
    </>
  );

  return (
    <>
      <div class="row">
        {mayEdit && <ActionButton label="Change size" action={resize(place, item)} />}
        {mayManage && <ActionButton label="Create snapshot" action={create(place)} />}
      </div>
      <h2>Snapshots</h2>
      <Loaded result={result}>
        {(snapshots) => (
          <Table
            label="Snapshots"
            rows={[...snapshots].reverse()}
            rowKey={nameOf}
            empty={
              <p class="muted">
                No snapshots. A snapshot keeps the data, so that you can return to it.
              </p>
            }
            columns={[
              { title: "Name", text: nameOf },
              { title: "Created", cell: (one) => date(one.created_at) },
              { title: "Expires", cell: (one) => date(one.expires_at), kind: "detail" },
              { title: "Actions", cell: buttons, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
    </>
  );
}

function nameOf({ name }: VolumeSnapshot): string {
  return name.slice(name.indexOf("/") + 1);
}

function command(
  verb: string,
  { pool, target, project }: VolumePlace,
  ...operands: string[]
): string {
  return lxc(`storage volume ${verb}`, [pool, ...operands.filter(Boolean)], { target, project });
}

function resize(place: VolumePlace, { config, content_type }: Volume): Action<{ size: string }> {
  const isDisk = content_type === "block";
  const present = config.size ?? "";
  const length = parseSize(present) ?? 0;
  const shrinks = (size: string): boolean => isDisk && (parseSize(size) ?? length) < length;

  return {
    title: `Change the size of ${place.name}`,
    verb: "Save",
    initial: { size: present },
    form: ({ values, bind }) => (
      <SizeField
        label="Size"
        required={isDisk}
        placeholder={isDisk ? undefined : "No limit"}
        hint={
          isDisk ? "Afterwards, enlarge the partition and the file system in the guest." : undefined
        }
        error={
          shrinks(values.size) ? `A disk can only grow. This one has ${bytes(length)}.` : undefined
        }
        about={/size|shrunk|limits\.disk/i}
        {...bind("size")}
      />
    ),
    steps: ({ size }) =>
      size === present
        ? []
        : [
            {
              command: command("set", place, place.name, `size=${size}`),
              request: checked({
                method: "PATCH",
                url: volumeUrl(place),
                body: { config: { size } },
              }),
            },
          ],
  };
}

function create(place: VolumePlace): Action<{ name: string }> {
  return {
    title: `Create a snapshot of ${place.name}`,
    verb: "Create",
    initial: { name: "" },
    form: ({ bind }) => (
      <TextField label="Name" placeholder="Automatic" about={/name|exists/i} {...bind("name")} />
    ),
    steps: ({ name }) => [
      {
        command: command("snapshot", place, place.name, name.trim()),
        request: checked({
          method: "POST",
          url: volumeUrl(place, "/snapshots"),
          body: { name: name.trim() },
        }),
      },
    ],
  };
}

function restore(place: VolumePlace, snapshot: VolumeSnapshot): Action {
  const name = nameOf(snapshot);
  return {
    title: `Restore snapshot ${name}`,
    verb: "Restore",
    description: "Stop the instances that use the volume first.",
    initial: {},
    destroys: () =>
      `The volume ${place.name} loses all changes since ${date(snapshot.created_at)}.`,
    steps: () => [
      {
        command: command("restore", place, place.name, name),
        request: checked({ method: "PATCH", url: volumeUrl(place), body: { restore: name } }),
      },
    ],
  };
}

function remove(place: VolumePlace, snapshot: VolumeSnapshot): Action {
  const name = nameOf(snapshot);
  return {
    title: `Delete snapshot ${name}`,
    verb: "Delete",
    initial: {},
    destroys: () => `This deletes the snapshot ${name} of the volume ${place.name}.`,
    steps: () => [
      {
        command: command("delete", place, `${place.name}/${name}`),
        request: { method: "DELETE", url: volumeUrl(place, path`/snapshots/${name}`) },
      },
    ],
  };
}
