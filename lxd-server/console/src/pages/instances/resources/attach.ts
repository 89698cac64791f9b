// The steps that attach a volume to an instance.

import { allOrNothing, type UndoableStep } from "../../../actions/undo";
import { checked, endpoint } from "../../../api/routes";
import type { Instance } from "../../../api/types";
import type { Config } from "../../../editor/document";
import { assignments, filled, lxc } from "../../../lib/command";
import { path, url } from "../../../lib/url";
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

export function createAndAttach(instance: Instance, typed: Values): Change[] {
  const values = { ...typed, name: typed.name.trim() };
  const { name, pool, size, content } = values;
  const scope = { target: targetOf(instance), project: instance.project };
  const collection = endpoint("/1.0/storage-pools/{name}/volumes/{type}", pool, "custom");
  const config = filled({ size });

  const create: UndoableStep = {
    command: lxc("storage volume create", [pool, name, ...assignments(config)], {
      type: content === "block" && content,
      ...scope,
    }),
    request: checked({
      method: "POST",
      url: url(collection, scope),
      body: { name, config, content_type: content },
    }),
    undo: { method: "DELETE", url: url(collection + path`/${name}`, scope) },
  };
  const attachment = attach(instance, values);
  return [{ ...attachment, ...allOrNothing([create, attachment]) }];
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
