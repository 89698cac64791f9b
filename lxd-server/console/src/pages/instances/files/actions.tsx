// The actions on the files of an instance.

import type { Action, Step } from "../../../actions/action";
import { isUnconfirmed, send } from "../../../api/client";
import { downloadAdvice, saveAs } from "../../../api/download";
import { perform, type Report } from "../../../api/operations";
import { lxc } from "../../../lib/command";
import { messageOf, qualified } from "../../../lib/format";
import { TextField } from "../../../ui/fields";
import { Frame } from "../../../ui/frame";
import { type Attributes, describe, type Folder, fileUrl } from "./access";
import { childOf, nameProblem, plainError } from "./paths";

const FILE_MODE = "0644";
const FOLDER_MODE = "0755";
const LOSSES: Record<Attributes["type"], string> = {
  file: "",
  directory: " It has to be empty.",
  symlink: " The target of the link remains.",
};

export function upload(folder: Folder): Action<{ files: File[] }> {
  return {
    title: `Upload to ${placeOf(folder)}`,
    verb: "Upload",
    description: "New files get the owner of the folder. Replaced ones keep their owner and mode.",
    initial: { files: [] },
    form: ({ bind }) => (
      <Frame label="Files">
        {(attributes) => (
          <input
            {...attributes}
            type="file"
            multiple
            onChange={({ currentTarget }) =>
              bind("files").onChange([...(currentTarget.files ?? [])])
            }
          />
        )}
      </Frame>
    ),
    destroys: ({ files }) => {
      const present = files.map(({ name }) => name).filter((name) => folder.names.includes(name));
      return (
        present.length > 0 &&
        `This overwrites ${present.join(", ")}, even if the upload is interrupted. For a link, it overwrites the target.`
      );
    },
    steps: ({ files }) => files.map((file) => push(folder, file)),
  };
}

export function createFolder(folder: Folder): Action<{ name: string }> {
  const { instance } = folder;
  const owner = ownerOf(folder, FOLDER_MODE);
  const step = (path: string): Step => ({
    command: lxc("file create", [instance.name + path], {
      type: "directory",
      ...owner,
      project: instance.project,
    }),
    request: plainly(() =>
      send({
        method: "POST",
        url: fileUrl(instance, path),
        headers: headersOf({ ...owner, type: "directory" }),
      }),
    ),
  });

  return {
    title: `Create a folder in ${placeOf(folder)}`,
    verb: "Create",
    initial: { name: "" },
    form: ({ values, bind }) => (
      <TextField
        label="Name"
        error={nameProblem(values.name.trim(), folder.names)}
        {...bind("name")}
      />
    ),
    steps: ({ name }) => (name.trim() ? [step(childOf(folder.path, name.trim()))] : []),
  };
}

export function download({ instance, path: parent }: Folder, name: string): Action {
  const path = childOf(parent, name);
  return {
    title: `Download ${placeOf({ instance, path })}`,
    verb: "Download",
    description: downloadAdvice(name),
    initial: {},
    steps: () => [
      {
        command: lxc("file pull", [instance.name + path, "."], { project: instance.project }),
        request: plainly((report) =>
          saveAs(name, { method: "GET", url: fileUrl(instance, path) }, report),
        ),
      },
    ],
  };
}

export function remove(
  { instance, path: parent }: Folder,
  name: string,
  { type }: Attributes,
): Action {
  const path = childOf(parent, name);
  return {
    title: `Delete ${placeOf({ instance, path })}`,
    verb: "Delete",
    initial: {},
    destroys: () => `This deletes ${path}.${LOSSES[type]}`,
    steps: () => [
      {
        command: lxc("file delete", [instance.name + path], { project: instance.project }),
        request: plainly(() => send({ method: "DELETE", url: fileUrl(instance, path) })),
      },
    ],
  };
}

function push(folder: Folder, file: File): Step {
  const { instance } = folder;
  const path = childOf(folder.path, file.name);
  const url = fileUrl(instance, path);
  const isAnnounced = folder.names.includes(file.name);
  const owner = isAnnounced ? {} : ownerOf(folder, FILE_MODE);

  const request = async (report: Report): Promise<void> => {
    const present = await describe(instance, path);
    if (present && !isAnnounced) {
      throw new Error(
        "A file with this name was created in the meantime. Close the dialog, and upload again to overwrite it.",
      );
    }
    if (present?.type === "directory") {
      throw new Error("A folder has this name");
    }

    try {
      await perform({ method: "POST", url, headers: headersOf(owner), body: file }, report);
    } catch (error) {
      if (isUnconfirmed(error)) {
        throw new Error(`${messageOf(error)}. The file may not have arrived; upload it again.`);
      }
      throw error;
    }
  };

  return {
    subject: file.name,
    command: lxc("file push", [`./${file.name}`, instance.name + path], {
      ...owner,
      project: instance.project,
    }),
    request: plainly(request),
  };
}

function ownerOf({ attributes: { uid, gid } }: Folder, mode: string): Record<string, string> {
  return { uid, gid, mode };
}

function headersOf(attributes: Record<string, string>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(attributes).map(([name, value]) => [`X-LXD-${name}`, value]),
  );
}

function placeOf({ instance, path }: Pick<Folder, "instance" | "path">): string {
  return `${path} of ${qualified(instance)}`;
}

export function plainly(request: (report: Report) => Promise<unknown>): Step["request"] {
  return (report) =>
    request(report).catch((error: unknown) => {
      throw new Error(plainError(messageOf(error)));
    });
}
