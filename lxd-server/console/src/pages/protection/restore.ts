// Writes files and folders of a backup into an instance.

import { hasStatus, send } from "../../api/client";
import { receive } from "../../api/download";
import type { Report } from "../../api/operations";
import type { File } from "../../api/types";
import { messageOf } from "../../lib/format";
import type { InstanceName } from "../../state/instances";
import { describe, fileUrl } from "../instances/files/access";
import { childOf, partsOf, pathOf, plainError } from "../instances/files/paths";
import type { StoredBackup } from "./actions";
import { downloadRequest, listFiles, modeOf, parentOf, unpack } from "./contents";

const FOLDER_MODE = 0o755;
const NAMES_MAX = 5;
/** The character that stands for bytes which are not UTF-8. */
const UNDECODED = "\ufffd";

export interface Restore {
  backup: StoredBackup;
  file: File;
  instance: InstanceName;
  /** The path in the instance. */
  path: string;
}

type Entry = Pick<File, "type" | "uid" | "gid" | "mode">;

/** Nothing is written before all data has arrived, so a failed download changes no file. */
export async function restore(job: Restore, report: Report): Promise<{ warnings: string[] }> {
  if (job.file.type === "directory") {
    return { warnings: await restoreFolder(job, report) };
  }

  if ((await describe(job.instance, job.path))?.type === "directory") {
    throw new Error(`${job.path} is a folder. Add the name of the file to the path.`);
  }

  const data = await receive(downloadRequest(job.backup, job.file), report);
  await createFolders(job, parentOf(job.path));
  await replace(job.instance, job.path, job.file, data);
  return { warnings: [] };
}

/** Restores as many entries as possible, and returns the warnings. */
async function restoreFolder(job: Restore, report: Report): Promise<string[]> {
  const { backup, file: folder, instance } = job;
  const { data: listed } = await listFiles(backup, folder.path, { recursive: true });
  const isSupported = ({ type, path }: File): boolean =>
    type !== "special" && !path.includes(UNDECODED);
  const pending = new Map(listed.filter(isSupported).map((file) => [file.path, file]));
  const total = pending.size;

  const entries = await unpack(backup, folder, report);
  await createFolders(job, job.path, folder);

  // The contents of a folder that has failed could be written through a link in its place.
  const restored = new Set([folder.path]);
  const failures: string[] = [];
  for await (const { path, data } of entries) {
    const file = pending.get(path);
    if (!file || !restored.has(parentOf(path))) {
      continue;
    }

    report(`Restoring ${total - pending.size + 1} of ${total}: ${path}`);
    const below = partsOf(path).slice(partsOf(folder.path).length);
    try {
      await replace(instance, pathOf([...partsOf(job.path), ...below]), file, data);
      restored.add(path);
    } catch (error) {
      if (!hasStatus(error, 400)) {
        throw error;
      }
      failures.push(`${path} (${plainError(messageOf(error))})`);
    }
    pending.delete(path);
  }

  failures.push(...pending.keys());
  if (failures.length > 0) {
    throw new Error(
      `All files were restored except for ${enumerate(failures)}. Remove the cause, and restore the folder again.`,
    );
  }

  const skipped = listed.filter((file) => !isSupported(file)).map(({ path }) => path);
  return skipped.length > 0
    ? [`Special files and names that are not UTF-8 were left out: ${enumerate(skipped)}`]
    : [];
}

/** Creates the missing folders of a path. `last` has the owner and the mode for the path itself. */
async function createFolders(job: Restore, path: string, last?: Entry): Promise<void> {
  if (path === "/" || (await describe(job.instance, path))) {
    return;
  }

  await createFolders(job, parentOf(path));
  await write(job.instance, path, last ?? (await modelOf(job, path)));
}

/** Returns the folder that the backup has at a path, or else one with the owner of its parent. */
async function modelOf({ backup, file, instance }: Restore, path: string): Promise<Entry> {
  if (backup.type === "instance" && file.path.startsWith(`${path}/`)) {
    const { data: siblings } = await listFiles(backup, parentOf(path));
    const former = siblings.find((one) => one.path === path && one.type === "directory");
    if (former) {
      return former;
    }
  }

  const { uid = 0, gid = 0 } = (await describe(instance, childOf(parentOf(path), "."))) ?? {};
  return { type: "directory", uid: Number(uid), gid: Number(gid), mode: FOLDER_MODE };
}

/** Writes an entry in the place of any other. A link is replaced, because a write would follow it. */
async function replace(
  instance: InstanceName,
  path: string,
  entry: Entry,
  data: Blob,
): Promise<void> {
  const present = await describe(instance, path);
  if (present && (present.type !== entry.type || present.type === "symlink")) {
    await send({ method: "DELETE", url: fileUrl(instance, path) });
  }
  await write(instance, path, entry, data);
}

async function write(
  instance: InstanceName,
  path: string,
  entry: Entry,
  body?: Blob,
): Promise<void> {
  const headers = {
    "X-LXD-type": entry.type,
    "X-LXD-uid": String(entry.uid),
    "X-LXD-gid": String(entry.gid),
    "X-LXD-mode": modeOf(entry),
    "X-LXD-modify-perm": "uid,gid,mode",
  };
  await send({ method: "POST", url: fileUrl(instance, path), headers, body });
}

function enumerate(names: string[]): string {
  const first = names.slice(0, NAMES_MAX).join(", ");
  return names.length > NAMES_MAX ? `${first} and ${names.length - NAMES_MAX} more` : first;
}
