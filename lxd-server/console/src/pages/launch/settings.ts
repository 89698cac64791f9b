// The settings that all new instances have, whether they come from an image, an ISO or a file.

import type { Step } from "../../actions/action";
import { type Body, checked } from "../../api/routes";
import type { Config, Devices } from "../../editor/document";
import { assignments, type Flags, filled } from "../../lib/command";
import { url } from "../../lib/url";

/** The values of the form. An empty one leaves the decision to the profiles or the server. */
export interface Settings {
  name: string;
  project: string;
  cpu: string;
  memory: string;
  size: string;
  target: string;
  pool: string;
  network: string;
  policy: string;
  group: string;
  /** The chosen profiles, if the user has changed them. */
  profiles?: string[];
  inherited: Inherited;
}

/** The keys and the devices of the profiles. */
export interface Inherited {
  config: Config;
  devices: Devices;
}

export interface RootDisk {
  name: string;
  options: Config;
}

export function initialSettings(project: string): Settings {
  return {
    name: "",
    project,
    cpu: "",
    memory: "",
    size: "",
    target: "",
    pool: "",
    network: "",
    policy: "",
    group: "",
    inherited: { config: {}, devices: {} },
  };
}

/** Returns the end of a suggested name. A repeated request needs the same name, so the server must not choose it. */
export function randomSuffix(): string {
  return crypto.randomUUID().slice(0, 4);
}

export function rootDisk(devices: Devices): RootDisk | undefined {
  const found = Object.entries(devices).find(
    ([, { type, path }]) => type === "disk" && path === "/",
  );
  return found && { name: found[0], options: found[1] };
}

/** Returns the pool that receives the root disk. */
export function poolOf({ pool, inherited }: Settings): string {
  return pool || (rootDisk(inherited.devices)?.options.pool ?? "");
}

export function configOf({ cpu, memory, policy, group }: Settings): Config {
  return filled({
    "limits.cpu": cpu,
    "limits.memory": memory,
    "protect.policy": policy,
    "placement.group": group,
  });
}

/** Returns the devices that differ from those of the profiles. Each replaces its namesake completely. */
export function devicesOf({ pool, size, network, inherited }: Settings): Devices {
  const root = rootDisk(inherited.devices) ?? {
    name: "root",
    options: { type: "disk", path: "/" },
  };
  return {
    ...((pool || size) && { [root.name]: { ...root.options, ...filled({ pool, size }) } }),
    ...(network && { eth0: { type: "nic", name: "eth0", network } }),
  };
}

/** Returns the options of `lxc init` and `lxc launch`, with further keys. */
export function flagsOf(settings: Settings, config: Config): Flags {
  const { size, pool, network, profiles, target, project, inherited } = settings;

  // `--storage` would drop the other options of the profiles' root disk.
  const root = rootDisk(inherited.devices);
  const changes = assignments(filled({ pool: root ? pool : "", size }));
  return {
    config: assignments(config),
    device: changes.map((option) => `${root?.name ?? "root"},${option}`),
    profile: profiles,
    "no-profiles": profiles?.length === 0,
    storage: !root && pool,
    network,
    target,
    project,
  };
}

/** The body of a request for a new instance. */
export interface NewInstance {
  name: string;
  type: string;
  source: Body<"POST", "/1.0/instances">["source"];
  config: Config;
  devices: Devices;
  start: boolean;
}

/** Returns the step that creates an instance. The server deletes one that fails to start, so its values can be corrected. */
export function creation(
  command: string,
  { project, target, profiles }: Settings,
  instance: NewInstance,
): Step {
  return {
    command,
    request: checked({
      method: "POST",
      url: url("/1.0/instances", { project, target }),
      body: { ...instance, profiles, delete_on_failed_start: true },
    }),
  };
}
