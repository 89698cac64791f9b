// The choice of an image. The server contacts image servers; the browser never does.

import type { JSX } from "preact";
import type { Image } from "../../api/types";
import { lxc } from "../../lib/command";
import { type Binding, type Option, Select, TextField } from "../../ui/fields";

const LOCAL = "local";
const CUSTOM = "custom";
/** The remotes that `lxc` has by default. */
const REMOTES: Record<string, { server: string; example: string }> = {
  images: { server: "https://images.lxd.canonical.com", example: "debian/12" },
  ubuntu: { server: "https://cloud-images.ubuntu.com/releases", example: "24.04" },
};

export interface ImageChoice {
  remote: string;
  server: string;
  name: string;
}

export const NO_IMAGE: ImageChoice = { remote: LOCAL, server: "", name: "" };

export function imageName(image: Image): string {
  return image.aliases[0]?.name ?? image.fingerprint.slice(0, 12);
}

export function isStored({ remote }: ImageChoice): boolean {
  return remote === LOCAL;
}

/** Returns the `source` of a request. */
export function imageSource({ remote, server, name }: ImageChoice): object {
  if (remote === LOCAL) {
    return { type: "image", [/^[0-9a-f]{12}$/.test(name) ? "fingerprint" : "alias"]: name };
  }
  return {
    type: "image",
    mode: "pull",
    protocol: "simplestreams",
    server: REMOTES[remote]?.server ?? server,
    alias: name,
  };
}

/** Returns the command that uses an image, after the one that adds its remote if necessary. */
export function imageCommand(
  { remote, server, name }: ImageChoice,
  command: (image: string) => string,
): string {
  const use = command(remote === LOCAL ? name : `${remote}:${name}`);
  return remote === CUSTOM
    ? `${lxc("remote add", [CUSTOM, server], { protocol: "simplestreams" })}\n${use}`
    : use;
}

export function ImageFields({
  value,
  onChange,
  stored = [],
}: Binding<ImageChoice> & { stored?: Image[] }): JSX.Element {
  const name: Binding<string> = {
    value: value.name,
    onChange: (chosen) => onChange({ ...value, name: chosen }),
  };
  const remotes: Option[] = [
    ...(stored.length > 0 ? [{ value: LOCAL, label: "Stored images" }] : []),
    ...Object.entries(REMOTES).map(([remote, { server }]) => ({
      value: remote,
      label: new URL(server).host,
    })),
    { value: CUSTOM, label: "Another server" },
  ];
  const option = (image: Image): Option => ({
    value: imageName(image),
    label: `${image.aliases[0]?.name ?? image.properties.description ?? imageName(image)} (${image.type.replace("-", " ")})`,
  });

  return (
    <>
      <div class="grid">
        <Select
          label="Source"
          options={remotes}
          value={value.remote}
          onChange={(remote) => onChange({ ...NO_IMAGE, remote })}
        />
        {isStored(value) ? (
          <Select label="Image" options={stored.map(option)} {...name} />
        ) : (
          <TextField
            label="Image"
            required
            placeholder={`Such as ${REMOTES[value.remote]?.example ?? "debian/12"}`}
            {...name}
          />
        )}
      </div>
      {value.remote === CUSTOM && (
        <TextField
          label="Server"
          required
          hint="The URL of a simplestreams server."
          value={value.server}
          onChange={(server) => onChange({ ...value, server })}
        />
      )}
    </>
  );
}
