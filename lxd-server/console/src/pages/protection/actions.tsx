import type { Action } from "../../actions/action";
import { checked, endpoint } from "../../api/routes";
import type { Backup } from "../../api/types";
import { type Flags, lxc } from "../../lib/command";
import { date, qualified } from "../../lib/format";
import { type RouteUrl, subpath, url } from "../../lib/url";
import type { InstanceName } from "../../state/instances";
import { Checkbox, TextField } from "../../ui/fields";
import { MemberPicker, PoolPicker, TargetPicker } from "../../ui/pickers";
import { subjectName } from "./verdict";

export { protect } from "./choose";

/** A backup with the name of its target. */
export interface StoredBackup extends Backup {
  target: string;
}

interface Restore {
  name: string;
  replace: boolean;
  start: boolean;
  pool: string;
  member: string;
}

/** Returns the `source` with which requests select a backup. */
export function selector({ type, project, pool, name, id }: Backup): object {
  return { type, project, pool, name, id };
}

export function targetUrl<P extends string>(
  { target, project }: { target: string; project?: string },
  part: P,
): RouteUrl<`/1.0/backup-targets/{name}/${P}`> {
  return url(subpath(endpoint("/1.0/backup-targets/{name}", target), `/${part}`), { project });
}

export function restoreCommand(backup: StoredBackup, destination: string, flags: Flags): string {
  const { target, type, pool, name, project, id } = backup;
  const volume = type === "volume" && `${pool}/${name}`;
  return lxc("backup restore", volume ? [target, destination] : [target, name, destination], {
    volume,
    id: id.slice(0, 8),
    ...flags,
    project,
  });
}

export function backUp({ name, project }: InstanceName, usual: string): Action<{ target: string }> {
  return {
    title: `Back up ${qualified({ name, project })}`,
    verb: "Back up",
    initial: { target: usual },
    description: "The backup includes the attached volumes. Keep rules do not delete it.",
    form: ({ bind }) => <TargetPicker {...bind("target")} />,
    steps: ({ target }) => [
      {
        command: lxc("backup create", [target, name], { project }),
        request: checked({
          method: "POST",
          url: targetUrl({ target, project }, "backups"),
          body: { type: "instance", name },
        }),
      },
    ],
  };
}

export function deleteBackup(backup: StoredBackup): Action {
  const { target, id, created_at } = backup;
  return {
    title: `Delete a backup of ${subjectName(backup)}`,
    verb: "Delete",
    initial: {},
    destroys: () => `This deletes the backup of ${date(created_at)} from ${target}.`,
    steps: () => [
      {
        command: lxc("backup delete", [target, id.slice(0, 8)]),
        request: {
          method: "DELETE",
          url: endpoint("/1.0/backup-targets/{name}/backups/{id}", target, id),
        },
      },
    ],
  };
}

export function checkTarget(target: string): Action {
  return {
    title: `Check backup target ${target}`,
    verb: "Check",
    initial: {},
    description: "One member reads the whole repository to find damage.",
    steps: () => [
      {
        command: lxc("backup target check", [target]),
        request: { method: "POST", url: targetUrl({ target }, "check") },
      },
    ],
  };
}

export function restoreBackup(backup: StoredBackup): Action<Restore> {
  const isInstance = backup.type === "instance";
  const present = backup.current ?? backup;

  return {
    title: `Restore ${subjectName(backup)}`,
    verb: "Restore",
    description: `From the backup of ${date(backup.created_at)} in ${backup.target}.`,
    initial: {
      name: `${backup.name}-restored`,
      replace: false,
      start: false,
      pool: "",
      member: "",
    },
    form: ({ values, bind }) => (
      <>
        <Checkbox
          label={`Replace ${subjectName(present)}`}
          hint={`Otherwise, a new ${backup.type} is created.`}
          {...bind("replace")}
        />
        {!values.replace && <TextField label="New name" required {...bind("name")} />}
        <div class="grid">
          <MemberPicker blank="Automatic" {...bind("member")} />
          {!values.replace && <PoolPicker blank="As in the backup" {...bind("pool")} />}
        </div>
        {isInstance && <Checkbox label="Start the instance" {...bind("start")} />}
      </>
    ),
    destroys: ({ replace }) =>
      replace &&
      `This overwrites the present data and configuration of ${subjectName(present)}${isInstance ? " and of its attached volumes" : ""}.`,
    steps: ({ replace, start, member: target, ...copy }) => {
      const { name, pool } = replace ? present : copy;
      const { project } = present;
      return [
        {
          command: restoreCommand(backup, name, {
            replace,
            start,
            storage: pool,
            target,
            "target-project": project !== backup.project && project,
          }),
          request: checked({
            method: "POST",
            url: url(targetUrl({ ...backup, project }, "restore"), { target }),
            body: { source: selector(backup), name, pool, replace, start },
          }),
        },
      ];
    },
  };
}
