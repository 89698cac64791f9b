// The size of a root disk, or of an attached volume.

import type { JSX } from "preact";
import type { Action, Step } from "../../../actions/action";
import { checked, endpoint } from "../../../api/routes";
import type { Instance, Volume } from "../../../api/types";
import { lxc } from "../../../lib/command";
import { bytes, qualified } from "../../../lib/format";
import { parseSize } from "../../../lib/size";
import { url } from "../../../lib/url";
import { usePools } from "../../../state/lists";
import type { Binding } from "../../../ui/fields";
import { SizeField } from "../../../ui/size";
import { targetOf, usePoolCapacity } from "./capacity";
import { changeDevice, type Device, withPreview } from "./change";

export interface Disk extends Device {
  title: string;
  isRoot: boolean;
  /** Whether the guest formats the disk, so that it can only grow. */
  isBlock: boolean;
  /** The size in bytes, unless the disk has no limit or the default size. */
  size?: number;
  volume?: Volume;
}

export function resize(instance: Instance, disk: Disk): Action<{ size: string }> {
  const { volume, options } = disk;
  const present = (volume ? volume.config.size : options.size) ?? "";

  return withPreview({
    title: `Resize ${disk.isRoot ? "the root disk" : disk.title} of ${qualified(instance)}`,
    verb: "Resize",
    description: disk.isBlock
      ? "This disk can only grow. Afterwards, enlarge its partition and file system in the guest."
      : undefined,
    initial: { size: present },
    form: ({ bind }) => (
      <DiskSize
        instance={instance}
        pool={options.pool ?? ""}
        isBlock={disk.isBlock}
        minimum={disk.isBlock ? disk.size : undefined}
        {...bind("size")}
      />
    ),
    steps: ({ size }) => {
      if (size === present) {
        return [];
      }
      return [
        volume
          ? resizeVolume(instance, volume, size)
          : changeDevice(instance, disk, () => ({ size })),
      ];
    },
  });
}

interface DiskSizeProps extends Binding<string> {
  instance: Instance;
  pool: string;
  isBlock: boolean;
  /** The smallest size in bytes. */
  minimum?: number;
}

export function DiskSize(props: DiskSizeProps): JSX.Element {
  const { instance, pool, isBlock, minimum = 0, ...binding } = props;
  const capacity = usePoolCapacity(instance, pool);
  const isDirectory = usePools().data?.find(({ name }) => name === pool)?.driver === "dir";
  const isTooSmall = (parseSize(binding.value) ?? Infinity) < minimum;

  const hints = [
    capacity,
    !isBlock && "Leave empty for no limit.",
    !isBlock &&
      isDirectory &&
      "This pool only enforces sizes if its file system has project quotas. Otherwise, a size is reported as a problem.",
  ];
  return (
    <SizeField
      label="Size"
      required={isBlock}
      hint={hints.filter(Boolean).join(" ")}
      error={isTooSmall ? `The disk already has ${bytes(minimum)}, and cannot shrink.` : ""}
      about={/size|quota|space|shrink|shrunk|limits\.disk/i}
      {...binding}
    />
  );
}

function resizeVolume(
  instance: Instance,
  { pool = "", name, location }: Volume,
  size: string,
): Step {
  const scope = { target: location && targetOf(instance), project: instance.project };
  return {
    command: lxc("storage volume set", [pool, name, `size=${size}`], scope),
    request: checked({
      method: "PATCH",
      url: url(
        endpoint("/1.0/storage-pools/{name}/volumes/{type}/{volume}", pool, "custom", name),
        scope,
      ),
      body: { config: { size } },
    }),
  };
}
