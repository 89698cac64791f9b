// The actions on a file of a backup.

import type { Action } from "../../actions/action";
import { downloadAdvice, saveAs } from "../../api/download";
import type { File } from "../../api/types";
import { lxc, quote } from "../../lib/command";
import { date, qualified } from "../../lib/format";
import { TextField } from "../../ui/fields";
import { plainly } from "../instances/files/actions";
import { partsOf, pathOf } from "../instances/files/paths";
import { restoreCommand, type StoredBackup } from "./actions";
import { baseName, downloadRequest, modeOf, parentOf } from "./contents";
import { type Restore, restore } from "./restore";

export function download(backup: StoredBackup, file: File): Action {
  const name = baseName(file.path) + (file.type === "directory" ? ".tar" : "");
  return {
    title: `Download ${file.path}`,
    verb: "Download",
    initial: {},
    description: downloadAdvice(name),
    steps: () => [
      {
        command: `${restoreCommand(backup, "-", { file: file.path })} >${quote(name)}`,
        request: (report) => saveAs(name, downloadRequest(backup, file), report),
      },
    ],
  };
}

export function restoreFile(
  backup: StoredBackup,
  file: File,
): Action<{ name: string; path: string }> {
  const { name: present, project } = backup.current ?? backup;
  const isFolder = file.type === "directory";
  const version = `the version of ${date(backup.created_at)}`;

  return {
    title: `Restore ${file.path}`,
    verb: "Restore",
    description: isFolder
      ? `Writes ${version}, and keeps files that were added since. Owners and modes are restored, except those of existing folders. The commands restore no owners.`
      : `Writes ${version} with its owner and mode, and creates missing folders.`,
    // The backup of a volume does not say where it is mounted.
    initial:
      backup.type === "instance" ? { name: present, path: file.path } : { name: "", path: "" },
    form: ({ values, bind }) => (
      <div class="grid">
        <TextField label="Instance" required about={/^Instance /} {...bind("name")} />
        <TextField
          label="Path"
          required
          error={pathProblem(values.path)}
          about={/is a folder/}
          {...bind("path")}
        />
      </div>
    ),
    destroys: ({ name, path }) =>
      name !== "" &&
      `This overwrites ${isFolder ? `files below ${path}` : path} in ${qualified({ name, project })}.`,
    steps: ({ name, path }) => {
      const job = { backup, file, instance: { name, project }, path: pathOf(partsOf(path)) };
      return name && path && !pathProblem(path)
        ? [{ command: commandOf(job), request: plainly((report) => restore(job, report)) }]
        : [];
    },
  };
}

function pathProblem(path: string): string | undefined {
  const parts = partsOf(path);
  const isPlain = parts.length > 0 && !parts.includes(".") && !parts.includes("..");
  return path && !isPlain ? "Enter the whole path, such as /srv/site, without . and .." : undefined;
}

function commandOf({ backup, file, instance: { name, project }, path }: Restore): string {
  // A folder is pushed under its local name.
  const isFolder = file.type === "directory";
  const copy = isFolder ? `./${baseName(path)}` : `./${baseName(path)}.restored`;
  const destination = isFolder ? parentOf(path).replace(/\/?$/, "/") : path;
  const flags = isFolder
    ? { recursive: true }
    : { uid: String(file.uid), gid: String(file.gid), mode: modeOf(file) };

  return [
    restoreCommand(backup, copy, { file: file.path }),
    lxc("file push", [copy, name + destination], { ...flags, "create-dirs": true, project }),
  ].join(" &&\n");
}
