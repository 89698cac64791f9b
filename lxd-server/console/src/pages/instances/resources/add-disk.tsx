// The dialog that attaches a new volume, an existing one or an ISO.

import type { JSX } from "preact";
import type { Action, Form } from "../../../actions/action";
import type { Instance, Volume } from "../../../api/types";
import { qualified } from "../../../lib/format";
import { url } from "../../../lib/url";
import { Checkbox, Select, TextField } from "../../../ui/fields";
import { PoolPicker } from "../../../ui/pickers";
import { attach, createAndAttach, type Values } from "./attach";
import { type Change, devicesOf, freeName, numbered, withPreview } from "./change";
import { mountProblem } from "./mounts";
import { DiskSize } from "./resize";
import { isVm } from "./section";
import { candidatesFor, obstacleOf, otherMember } from "./volumes";

const NEW = "New volume";
const EXISTING = "Existing volume";
const ISO = "ISO";
const CONTENTS = [
  { value: "block", label: "Disk that the guest formats" },
  { value: "filesystem", label: "Shared folder" },
];

interface Context {
  instance: Instance;
  volumes: Volume[];
  mayCreate: boolean;
}

export function addDisk(context: Context): Action<Values> {
  const { instance, volumes, mayCreate } = context;
  const disks = devicesOf(instance, "disk").map(({ options }) => options);

  return withPreview<Values>({
    title: `Add a disk to ${qualified(instance)}`,
    verb: "Add",
    initial: {
      source: mayCreate ? NEW : EXISTING,
      name: freeName(numbered(`${instance.name}-data`), (name) =>
        volumes.some((one) => one.name === name),
      ),
      pool: disks.find((disk) => disk.path === "/")?.pool ?? "",
      size: isVm(instance) ? "10GiB" : "",
      content: isVm(instance) ? "block" : "filesystem",
      volume: "",
      mount: freeName(numbered("/mnt/data"), (mount) => mountProblem(instance, mount) !== ""),
      boots: false,
    },
    form: (form) => <DiskFields {...context} {...form} />,
    steps: (values) =>
      values.source === NEW ? createAndAttach(instance, values) : attachChosen(context, values),
  });
}

function DiskFields(props: Context & Form<Values>): JSX.Element {
  const { instance, mayCreate, values, bind } = props;
  const sources = [mayCreate && NEW, EXISTING, isVm(instance) && ISO].filter(
    (one) => one !== false,
  );
  const content = values.source === NEW ? values.content : chosen(props, values)?.content_type;

  return (
    <>
      <Select label="Source" options={sources} {...bind("source")} />
      {values.source === NEW ? <NewVolume {...props} /> : <ExistingVolume {...props} />}
      {content === "filesystem" && (
        <TextField
          label="Mount at"
          required
          hint="The folder in the instance that shows the files."
          error={mountProblem(instance, values.mount)}
          about={/path|mount/i}
          {...bind("mount")}
        />
      )}
      {content === "iso" && <Checkbox label="Boot from this ISO" {...bind("boots")} />}
    </>
  );
}

function NewVolume({ instance, values, bind }: Context & Form<Values>): JSX.Element {
  return (
    <>
      <div class="grid">
        <TextField label="Name" required about={/name|already exists/i} {...bind("name")} />
        <PoolPicker {...bind("pool")} />
      </div>
      {isVm(instance) && <Select label="Type" options={CONTENTS} {...bind("content")} />}
      <DiskSize
        instance={instance}
        pool={values.pool}
        isBlock={values.content === "block"}
        {...bind("size")}
      />
    </>
  );
}

function ExistingVolume(props: Context & Form<Values>): JSX.Element {
  const { instance, volumes, values, bind } = props;
  const options = offered(props, values).map((volume) => labelOf(volume, instance));
  const volume = chosen(props, values);

  if (options.length === 0) {
    return (
      <p class="muted">
        {values.source === ISO
          ? "No further ISO exists."
          : "No further volume suits this instance."}{" "}
        See <a href={url("/ui/volumes", { project: instance.project })}>Volumes</a>.
      </p>
    );
  }
  return (
    <Select
      label="Volume"
      options={options}
      error={volume && obstacleOf(volume, instance, volumes)}
      about={/volume/i}
      {...bind("volume")}
    />
  );
}

function offered({ instance, volumes }: Context, { source }: Values): Volume[] {
  return candidatesFor(instance, volumes).filter(
    (volume) => (volume.content_type === "iso") === (source === ISO),
  );
}

function labelOf(volume: Volume, instance: Instance): string {
  const member = otherMember(volume, instance);
  return `${volume.name} (pool ${volume.pool}${member && `, on ${member}`})`;
}

function chosen(context: Context, values: Values): Volume | undefined {
  return offered(context, values).find(
    (volume) => labelOf(volume, context.instance) === values.volume,
  );
}

function attachChosen(context: Context, values: Values): Change[] {
  const { instance, volumes } = context;
  const volume = chosen(context, values);
  if (!volume || obstacleOf(volume, instance, volumes)) {
    return [];
  }

  const { name, pool = "", content_type: content } = volume;
  return [attach(instance, { ...values, name, pool, content })];
}
