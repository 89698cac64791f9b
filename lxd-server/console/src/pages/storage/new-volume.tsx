// The dialogs for an empty volume, and for one from a file.

import type { JSX } from "preact";
import type { Action, Form } from "../../actions/action";
import { checked, endpoint } from "../../api/routes";
import { assignments, filled, lxc } from "../../lib/command";
import { headerProblem, nameFrom, type Upload, type UploadType } from "../../lib/upload";
import { url } from "../../lib/url";
import { Select, TextField } from "../../ui/fields";
import { MemberPicker, PoolPicker } from "../../ui/pickers";
import { SizeField } from "../../ui/size";
import { UploadField } from "../../ui/upload";
import { uploadVolume, type VolumePlace } from "./volumes";

const ABOUT_NAME = /volume name|already exists/i;
const CONTENTS = [
  { value: "filesystem", label: "Files, mounted as a folder" },
  { value: "block", label: "A disk for a virtual machine" },
];
const HINTS: Partial<Record<UploadType, string>> = {
  iso: "This ISO becomes a CD-ROM, which virtual machines on all members can use.",
  disk: "This disk can be attached to a virtual machine on the same member.",
  backup: "This file is read as the export of a volume.",
};

interface NewVolume extends VolumePlace {
  size: string;
  type: string;
}

interface UploadedVolume extends VolumePlace {
  upload?: Upload;
}

export function createVolume(project: string): Action<NewVolume> {
  return {
    title: "Create a volume",
    verb: "Create",
    initial: { name: "", pool: "", target: "", project, size: "", type: "filesystem" },
    form: (form) => (
      <>
        <TextField label="Name" required about={ABOUT_NAME} {...form.bind("name")} />
        <div class="grid">
          <PlaceFields {...form} />
          <Select label="Content" options={CONTENTS} {...form.bind("type")} />
          <SizeField
            label="Size limit"
            placeholder="Default"
            about={/"size"|limits\.disk/}
            {...form.bind("size")}
          />
        </div>
      </>
    ),
    steps: ({ name, pool, size, type, target }) => [
      {
        command: lxc(
          "storage volume create",
          [pool, name.trim(), ...assignments(filled({ size }))],
          {
            type: type === "block" && type,
            target,
            project,
          },
        ),
        request: checked({
          method: "POST",
          url: url(endpoint("/1.0/storage-pools/{name}/volumes/{type}", pool, "custom"), {
            project,
            target,
          }),
          body: { name: name.trim(), content_type: type, config: filled({ size }) },
        }),
      },
    ],
  };
}

export function uploadFile(project: string): Action<UploadedVolume> {
  const nameOf = ({ name, upload }: UploadedVolume): string =>
    name.trim() || (upload ? nameFrom(upload.file.name, "volume") : "");

  return {
    title: "Upload an ISO or a disk",
    verb: "Upload",
    initial: { name: "", pool: "", target: "", project },
    form: (form) => {
      const { values, bind } = form;
      const type = values.upload?.type;
      return (
        <>
          <UploadField
            label="File"
            required
            hint={
              type
                ? HINTS[type]
                : "An ISO, a disk (qcow2, VMDK, VHDX, VHD, VDI or raw), or the export of a volume."
            }
            error={
              type && !HINTS[type]
                ? "This file is a whole machine. Import it under Instances."
                : undefined
            }
            about={/damaged|tarball|backing file|disk format|compression|ISO image/i}
            {...bind("upload")}
          />
          <TextField
            label="Name"
            placeholder={nameOf(values)}
            error={headerProblem(values.name)}
            about={ABOUT_NAME}
            {...bind("name")}
          />
          <div class="grid">
            <PlaceFields {...form} />
          </div>
        </>
      );
    },
    steps: (values) =>
      values.upload ? [uploadVolume(values.upload, { ...values, name: nameOf(values) })] : [],
  };
}

function PlaceFields({ bind }: Form<VolumePlace>): JSX.Element {
  return (
    <>
      <PoolPicker {...bind("pool")} />
      <MemberPicker blank="Automatic" {...bind("target")} />
    </>
  );
}
