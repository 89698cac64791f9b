// The steps that attach a volume to an instance.

import type { Step } from "../../../actions/action";
import { checked, endpoint } from "../../../api/routes";
import type { Instance } from "../../../api/types";
import type { Config } from "../../../editor/document";
import { assignments, filled, lxc } from "../../../lib/command";
import { url } from "../../../lib/url";
import { targetOf } from "./capacity";
import { addDevice, type Change, freeDeviceName, numbered } from "./change";

export interface Values {
  source: string;
  name: string;
  pool: string;
  size: string;
  content: string;
  /** The label of an existing volume. */
  volume: string;
  mount: string;
  boots: boolean;
}

/** An interruption only leaves an empty volume, which the dialog offers as an existing one. */
export function createAndAttach(instance: Instance, typed: Values): Change[] {
  const values = { ...typed, name: typed.name.trim() };
  const { name, pool, size, content } = values;
  const scope = { target: targetOf(instance), project: instance.project };
  const collection = endpoint("/1.0/storage-pools/{name}/volumes/{type}", pool, "custom");
  const config = filled({ size });

  const create: Step = {
    command: lxc("storage volume create", [pool, name, ...assignments(config)], {
      type: content === "block" && content,
      ...scope,
    }),
    request: checked({
      method: "POST",
      url: url(collection, scope),
      body: { name, config, content_type: content },
    }),
  };
  const advice = `The empty volume ${name} exists. Another attempt attaches it.`;
  return [create, { ...attach(instance, values), advice }];
}

export function attach(instance: Instance, { name, pool, content, mount, boots }: Values): Change {
  const base = name.replace(/[^\w-]/g, "-").slice(0, 24);
  const options: Config = filled({
    type: "disk",
    pool,
    source: name,
    path: content === "filesystem" ? mount.trim() : "",
    "boot.priority": content === "iso" && boots ? "10" : "",
  });

  return addDevice(instance, {
    name: freeDeviceName(instance, numbered(base)),
    options,
  });
}
