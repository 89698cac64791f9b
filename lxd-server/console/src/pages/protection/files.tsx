// The actions on a file of a backup.

import type { Action } from "../../actions/action";
import type { ApiRequest } from "../../api/client";
import { downloadAdvice, receive, saveAs } from "../../api/download";
import { perform } from "../../api/operations";
import { checked } from "../../api/routes";
import type { File } from "../../api/types";
import { lxc, quote } from "../../lib/command";
import { date, qualified } from "../../lib/format";
import { url } from "../../lib/url";
import { instanceUrl } from "../../state/instances";
import { TextField } from "../../ui/fields";
import { restoreCommand, type StoredBackup, selector, targetUrl } from "./actions";

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

export function modeOf({ mode }: File): string {
  return `0${mode.toString(8).padStart(3, "0")}`;
}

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
        request: (report) => saveAs(name, fileRequest(backup, file), report),
      },
    ],
  };
}

export function restoreFile(
  backup: StoredBackup,
  file: File,
): Action<{ name: string; path: string }> {
  const { name: present, project } = backup.current ?? backup;
  const copy = `${baseName(file.path)}.restored`;
  const owner = { uid: String(file.uid), gid: String(file.gid), mode: modeOf(file) };
  const headers = {
    "X-LXD-type": "file",
    "X-LXD-uid": owner.uid,
    "X-LXD-gid": owner.gid,
    "X-LXD-mode": owner.mode,
    "X-LXD-modify-perm": "uid,gid,mode",
  };

  return {
    title: `Restore ${file.path}`,
    verb: "Restore",
    description: `Writes the version of ${date(backup.created_at)}, with its owner and mode, into an existing directory.`,
    initial: { name: present, path: file.path },
    form: ({ bind }) => (
      <div class="grid">
        <TextField label="Instance" required {...bind("name")} />
        <TextField label="Path" required {...bind("path")} />
      </div>
    ),
    destroys: ({ name, path }) =>
      `This overwrites ${path} in ${qualified({ name, project })}, if it exists.`,
    steps: ({ name, path }) => [
      {
        command: [
          restoreCommand(backup, copy, { file: file.path }),
          lxc("file push", [copy, name + path.replace(/^\/?/, "/")], { ...owner, project }),
        ].join(" &&\n"),
        // A failed download must not truncate the present file, so the upload waits for all data.
        request: async (report) =>
          perform(
            {
              method: "POST",
              url: url(instanceUrl({ name, project }, "/files"), { path }),
              headers,
              body: await receive(fileRequest(backup, file), report),
            },
            report,
          ),
      },
    ],
  };
}

function fileRequest(backup: StoredBackup, { path }: File): ApiRequest {
  return checked({
    method: "POST",
    url: targetUrl(backup, "download"),
    body: { source: selector(backup), path },
  });
}
