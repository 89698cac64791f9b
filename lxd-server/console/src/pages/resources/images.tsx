import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Image } from "../../api/types";
import { StandardForm } from "../../editor/form";
import { lxc } from "../../lib/command";
import { bytes, date, sentence } from "../../lib/format";
import { path, url } from "../../lib/url";
import { useImages } from "../../state/lists";
import { Checkbox, TextField } from "../../ui/fields";
import {
  type ImageChoice,
  ImageFields,
  imageCommand,
  imageName,
  imageSource,
  NO_IMAGE,
} from "./image-source";
import type { Kind } from "./kind";

export const images: Kind<Image> = {
  section: "images",
  title: "Images",
  noun: "image",
  icon: "layers",
  feature: "features.images",
  summary: "Instances are created from images.",
  advice: "An image is stored here when it is downloaded, or first used by an instance.",
  useList: useImages,
  name: imageName,
  id: ({ fingerprint }) => [fingerprint],
  url: ({ fingerprint }) => path`/1.0/images/${fingerprint}`,
  command: ({ fingerprint }) => ({ noun: "image", operands: [fingerprint.slice(0, 12)] }),
  columns: [
    { title: "Description", text: ({ properties }) => properties.description ?? "" },
    { title: "Type", text: ({ type }) => sentence(type), kind: "detail" },
    { title: "Size", text: ({ size }) => size, cell: ({ size }) => bytes(size), kind: "detail" },
    {
      title: "Added",
      text: (image) => image.uploaded_at,
      cell: (image) => date(image.uploaded_at),
      kind: "detail",
    },
  ],
  fields: ["properties", "public", "auto_update", "profiles", "expires_at"],
  form: (props) => (
    <StandardForm {...props}>
      <Checkbox
        label="Public"
        hint="Everybody who reaches the server may download it."
        value={props.draft.public ?? false}
        onChange={(value) => props.change({ public: value })}
      />
      <Checkbox
        label="Update automatically"
        value={props.draft.auto_update ?? false}
        onChange={(auto_update) => props.change({ auto_update })}
      />
    </StandardForm>
  ),
  loss: "Its aliases are deleted too. Existing instances keep working.",
  createEntitlement: "can_create_images",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Download image" action={download(project)} />
  ),
};

function download(project: string): Action<{ image: ImageChoice; alias: string; vm: boolean }> {
  return {
    title: "Download an image",
    verb: "Download",
    initial: { image: NO_IMAGE, alias: "", vm: false },
    form: ({ bind }) => (
      <>
        <ImageFields {...bind("image")} />
        <TextField label="Alias" placeholder="None" {...bind("alias")} />
        <Checkbox label="For virtual machines" {...bind("vm")} />
      </>
    ),
    steps: ({ image, alias, vm }) => [
      {
        command: imageCommand(image, (source) =>
          lxc("image copy", [source, "local:"], {
            alias,
            vm,
            "target-project": project,
          }),
        ),
        request: {
          method: "POST",
          url: url("/1.0/images", { project }),
          body: {
            source: { ...imageSource(image), image_type: vm ? "virtual-machine" : "container" },
            aliases: alias ? [{ name: alias }] : [],
          },
        },
      },
    ],
  };
}
