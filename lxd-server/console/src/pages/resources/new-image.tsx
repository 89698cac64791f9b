// The download of an image from a server, and the upload of its files.

import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { checked } from "../../api/routes";
import { lxc } from "../../lib/command";
import type { Upload } from "../../lib/upload";
import { url } from "../../lib/url";
import { type Binding, Checkbox, TextField } from "../../ui/fields";
import { UploadField } from "../../ui/upload";
import { type Entry, imageOf, VM } from "../launch/catalog";
import { imageCommand, imageSource } from "../launch/servers";
import { ImagePicker, TypeField } from "./image-source";

interface Download {
  entry?: Entry;
  type: string;
  alias: string;
  update: boolean;
}

interface ImageFiles {
  /** A whole image, or the metadata of a split one. */
  first?: Upload;
  rootfs?: Upload;
  alias: string;
}

/** `taken` has the aliases that existed when the dialog opened. */
export function downloadImage(project: string, taken: string[]): Action<Download> {
  return {
    title: "Download an image",
    verb: "Download",
    initial: { type: "container", alias: "", update: true },
    form: ({ values, bind }) => (
      <>
        <ImagePicker project={project} {...bind("entry")} />
        <div class="grid">
          <AliasField taken={taken} {...bind("alias")} />
          <TypeField entry={values.entry} {...bind("type")} />
        </div>
        <Checkbox
          label="Update automatically"
          hint="Existing instances do not change."
          {...bind("update")}
        />
      </>
    ),
    steps: (values) => (values.entry ? [download(project, values.entry, values)] : []),
  };
}

export function uploadImage(project: string, taken: string[]): Action<ImageFiles> {
  return {
    title: "Upload an image",
    verb: "Upload",
    initial: { alias: "" },
    form: ({ values: { first }, bind }) => (
      <>
        <UploadField
          label="Image file"
          required
          hint="A tarball with a whole image, or the one with its metadata."
          error={
            first && first.type !== "backup"
              ? "This is not an image. Under Instances, you can import disks and OVAs, and install from an ISO."
              : undefined
          }
          about={/^(?!.*alias).*(image|metadata|tarball|compression)/is}
          {...bind("first")}
        />
        <UploadField
          label="Root file system"
          hint="Only for images in two files: the squashfs, tarball or disk."
          {...bind("rootfs")}
        />
        <AliasField taken={taken} {...bind("alias")} />
      </>
    ),
    steps: (values) => (values.first ? [upload(project, values.first.file, values)] : []),
  };
}

// The server only notices an existing alias after the transfer.
function AliasField({ taken, ...binding }: Binding<string> & { taken: string[] }): JSX.Element {
  return (
    <TextField
      label="Alias"
      placeholder="None"
      hint="A short name for the stored image."
      error={taken.includes(binding.value.trim()) ? "Another image has this alias." : undefined}
      about={/alias/i}
      {...binding}
    />
  );
}

function download(project: string, entry: Entry, values: Download): Step {
  const alias = values.alias.trim();
  const image = imageOf(entry, values.type);
  const flags = {
    alias,
    vm: image.type === VM,
    "auto-update": values.update,
    "target-project": project,
  };

  return {
    command: imageCommand(entry, (source) => lxc("image copy", [source, "local:"], flags)),
    request: checked({
      method: "POST",
      url: url("/1.0/images", { project }),
      body: {
        source: { ...imageSource(entry, image), image_type: image.type },
        aliases: alias ? [{ name: alias }] : [],
        auto_update: values.update,
      },
    }),
  };
}

function upload(project: string, first: File, { rootfs, ...values }: ImageFiles): Step {
  const alias = values.alias.trim();
  const body = rootfs ? form(first, rootfs) : first;
  const names = rootfs ? [first.name, rootfs.file.name] : [first.name];

  return {
    command: lxc("image import", names, { alias, project }),
    request: {
      method: "POST",
      url: url("/1.0/images", { project }),
      body,
      headers: {
        "Content-Type": rootfs ? body.type : "application/octet-stream",
        "X-LXD-filename": first.name.replace(/[^ -~]/g, "_"),
        ...(alias && { "X-LXD-aliases": `alias=${encodeURIComponent(alias)}` }),
      },
    },
  };
}

/** Returns a multipart form as a blob, whose upload reports its progress. The files are not copied. */
function form(metadata: File, rootfs: Upload): Blob {
  const boundary = crypto.randomUUID();
  const part = (name: string, file: File): BlobPart[] => [
    `--${boundary}\r\nContent-Disposition: form-data; name="${name}"; filename="${name}"\r\n\r\n`,
    file,
    "\r\n",
  ];

  const parts = [
    ...part("metadata", metadata),
    ...part(rootfs.type === "disk" ? "rootfs.img" : "rootfs", rootfs.file),
  ];
  return new Blob([...parts, `--${boundary}--\r\n`], {
    type: `multipart/form-data; boundary=${boundary}`,
  });
}
