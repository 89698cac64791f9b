// The fields that the dialogs for new instances share.

import type { JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { Form } from "../../actions/action";
import { bytes } from "../../lib/format";
import { parseSize } from "../../lib/size";
import { headerProblem } from "../../lib/upload";
import { useProfiles, useProjects } from "../../state/lists";
import { can } from "../../state/rights";
import { type Binding, NumberField, Select, TextField } from "../../ui/fields";
import { SizeField } from "../../ui/size";
import { useRooms } from "./room";
import { type Inherited, rootDisk, type Settings } from "./settings";

const FIRMWARES = [
  { value: "uefi-nosecureboot", label: "UEFI without Secure Boot" },
  { value: "bios", label: "BIOS" },
];

/** Returns the projects in which the caller may create instances. */
export function useLaunchProjects(): string[] {
  const projects = useProjects().data ?? [];
  return projects.filter((one) => can(one, "can_create_instances")).map(({ name }) => name);
}

/** Keeps the keys and devices of the profiles in the form, because its steps build on them. */
export function useInherited({ values, bind }: Form<Settings>, names: string[]): void {
  const all = useProfiles(values.project).data ?? [];
  const profiles = names.flatMap((name) => all.filter((profile) => profile.name === name));
  const inherited: Inherited = {
    config: Object.assign({}, ...profiles.map(({ config }) => config)),
    devices: Object.assign({}, ...profiles.map(({ devices }) => devices)),
  };
  useLayoutEffect(() => bind("inherited").onChange(inherited), [JSON.stringify(inherited)]);
}

export function ProjectField({ values, bind }: Form<Settings>): JSX.Element | null {
  const projects = useLaunchProjects();
  const change = (project: string): void => {
    bind("project").onChange(project);
    bind("network").onChange("");
    bind("group").onChange("");
    bind("profiles").onChange(undefined);
  };

  return projects.length > 1 ? (
    <Select label="Project" options={projects} value={values.project} onChange={change} />
  ) : null;
}

export function NameField(props: Binding<string> & { placeholder: string }): JSX.Element {
  return (
    <TextField
      label="Name"
      error={headerProblem(props.value)}
      about={/instance name|reserved for snapshots|Instance .*already exists|usable name/i}
      {...props}
    />
  );
}

export function LimitFields({
  values,
  bind,
  isVm,
}: Form<Settings> & { isVm: boolean }): JSX.Element {
  const { config } = values.inherited;
  const rooms = useRooms().filter(({ member }) => !values.target || member === values.target);
  const free = Math.max(...rooms.map(({ memory }) => memory));
  const isShort = rooms.length > 0 && (parseSize(values.memory) ?? 0) > free;

  return (
    <>
      <NumberField
        label="Processor cores"
        min={1}
        placeholder={config["limits.cpu"] ?? (isVm ? "1" : "All")}
        about={/limits\.cpu/}
        {...bind("cpu")}
      />
      <SizeField
        label="Memory"
        placeholder={config["limits.memory"] ?? (isVm ? "1GiB" : "No limit")}
        hint={isShort ? `Only ${bytes(free)} are free.` : undefined}
        about={/memory/i}
        {...bind("memory")}
      />
    </>
  );
}

export function DiskField({ values, bind }: Form<Settings>): JSX.Element {
  return (
    <SizeField
      label="Disk size"
      placeholder={rootDisk(values.inherited.devices)?.options.size ?? "Default"}
      about={/"size"|limits\.disk|shrunk|quota/i}
      {...bind("size")}
    />
  );
}

export function FirmwareField(props: Binding<string> & { hint: string }): JSX.Element {
  return <Select label="Firmware" blank="UEFI with Secure Boot" options={FIRMWARES} {...props} />;
}
