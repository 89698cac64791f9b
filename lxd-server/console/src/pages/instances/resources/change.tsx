// Changes of the keys and devices of an instance.

import type { Action, Step } from "../../../actions/action";
import { modify } from "../../../api/modify";
import { checked } from "../../../api/routes";
import type { Instance } from "../../../api/types";
import { type Config, type Devices, without } from "../../../editor/document";
import { assignments, filled, lxc } from "../../../lib/command";
import { instanceUrl } from "../../../state/instances";
import { type ProposedChange, ProtectionPreview } from "../../protection/preview";

/** The device that hides an inherited one with the same name. */
const MASK: Config = { type: "none" };

/** A step, with its result if it changes an instance. */
export interface Change extends Step {
  proposed?: ProposedChange;
}

export interface Device {
  name: string;
  options: Config;
}

export interface ChangeAction<V> extends Action<V> {
  steps: (values: V) => Change[];
}

/** Adds the preview of the lost protection to the dialog of a change. */
export function withPreview<V>(action: ChangeAction<V>): Action<V> {
  return {
    ...action,
    form: (form) => {
      const proposed = action.steps(form.values).find((step) => step.proposed)?.proposed;
      return (
        <>
          {action.form?.(form)}
          {proposed && <ProtectionPreview {...proposed} />}
        </>
      );
    },
  };
}

/** Returns the devices of a type, including the inherited ones. */
export function devicesOf(instance: Instance, type: string): Device[] {
  return Object.entries(instance.expanded_devices ?? {})
    .filter(([, options]) => options.type === type)
    .map(([name, options]) => ({ name, options }));
}

/** Returns the first name that is not taken. `nameOf` receives 0, 1, 2 and so on. */
export function freeName(
  nameOf: (attempt: number) => string,
  isTaken: (name: string) => boolean,
): string {
  let attempt = 0;
  while (isTaken(nameOf(attempt))) {
    attempt += 1;
  }
  return nameOf(attempt);
}

/** Returns the names `base`, `base-2`, `base-3` and so on. */
export function numbered(base: string): (attempt: number) => string {
  return (attempt) => (attempt === 0 ? base : `${base}-${attempt + 1}`);
}

export function freeDeviceName(instance: Instance, nameOf: (attempt: number) => string): string {
  return freeName(nameOf, (name) => hasDevice(instance, name));
}

/** Sets keys, and unsets those without a value. */
export function setKeys(instance: Instance, config: Config): Change {
  const { name, project } = instance;
  const url = instanceUrl(instance);
  return {
    command: lxc("config set", [name, ...assignments(config)], { project }),
    request: checked({ method: "PATCH", url, body: { config } }),
    proposed: { url, config: filled({ ...instance.config, ...config }) },
  };
}

export function addDevice(instance: Instance, { name, options }: Device): Change {
  const patch = (present: Instance): Pick<Instance, "devices"> => {
    if (hasDevice(present, name)) {
      throw new Error(`The device ${name} was added in the meantime. Open this dialog again.`);
    }
    return { devices: { [name]: options } };
  };

  return {
    command: replacement(instance, name, options),
    request: () => modify(instanceUrl(instance), patch),
    proposed: proposal(instance, { ...instance.devices, [name]: options }),
  };
}

/** Sets the options that `change` returns. An inherited device is copied into the instance first. */
export function changeDevice(
  instance: Instance,
  { name, options }: Device,
  change: (options: Config) => Config,
): Change {
  const changed = (former: Config): Config => filled({ ...former, ...change(former) });
  const patch = (present: Instance): Pick<Instance, "devices"> => {
    const former = present.expanded_devices?.[name];
    if (!former || former.type !== options.type) {
      throw new Error(`The device ${name} was removed in the meantime.`);
    }
    return { devices: { [name]: changed(former) } };
  };

  const verb = name in instance.devices ? "set" : "override";
  return {
    command: deviceCommand(instance, verb, [name, ...assignments(change(options))]),
    request: () => modify(instanceUrl(instance), patch),
    proposed: proposal(instance, { ...instance.devices, [name]: changed(options) }),
  };
}

/** Removes a device. One that a profile may also provide is hidden instead, or it would return. */
export function removeDevice(instance: Instance, name: string, isInProfile: boolean): Change {
  const others = without(instance.devices, name);
  const isHidden = isInProfile || !(name in instance.devices);

  return {
    command: isHidden
      ? replacement(instance, name, MASK)
      : deviceCommand(instance, "remove", [name]),
    request: checked({
      method: "PATCH",
      url: instanceUrl(instance),
      // A device without options is removed.
      body: { devices: { [name]: isHidden ? MASK : {} } },
    }),
    proposed: proposal(instance, isHidden ? { ...others, [name]: MASK } : others),
  };
}

function hasDevice(instance: Instance, name: string): boolean {
  const type = instance.expanded_devices?.[name]?.type;
  return type !== undefined && type !== MASK.type;
}

function proposal(instance: Instance, devices: Devices): ProposedChange {
  return { url: instanceUrl(instance), devices };
}

function replacement(instance: Instance, name: string, { type = "", ...options }: Config): string {
  const add = deviceCommand(instance, "add", [name, type, ...assignments(options)]);
  return name in instance.devices ? `${deviceCommand(instance, "remove", [name])}\n${add}` : add;
}

function deviceCommand({ name, project }: Instance, verb: string, operands: string[]): string {
  return lxc(`config device ${verb}`, [name, ...operands], { project });
}
