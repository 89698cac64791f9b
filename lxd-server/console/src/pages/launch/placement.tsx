// The member, the placement group, the pool and the network of a new instance.

import type { JSX } from "preact";
import type { Form } from "../../actions/action";
import { bytes } from "../../lib/format";
import {
  isClustered,
  names,
  useHosts,
  usePlacementGroups,
  usePools,
  useProfiles,
} from "../../state/lists";
import { Select } from "../../ui/fields";
import { NetworkPicker } from "../../ui/pickers";
import { type Room, useRooms } from "./room";
import { poolOf, rootDisk, type Settings } from "./settings";

export function MemberField({ values, bind }: Form<Settings>): JSX.Element | null {
  const rooms = useRooms();
  // A chosen member that fails must not be replaced silently.
  const hosts = useHosts().filter(
    ({ status, server_name }) => status === "Online" || server_name === values.target,
  );

  const describe = (name: string): string | undefined => {
    const room = rooms.find(({ member }) => member === name);
    const space = room?.pools[poolOf(values)];
    const disk = space === undefined ? "" : ` and ${bytes(space)} disk`;
    return room && `${bytes(room.memory)} memory${disk} free`;
  };

  // The closed list is too narrow for the capacity, so the hint has that of the chosen member.
  const labelOf = (name: string): string =>
    name !== values.target && describe(name) ? `${name} (${describe(name)})` : name;

  return isClustered() ? (
    <Select
      label="Member"
      blank="Automatic"
      hint={describe(values.target)}
      options={hosts.map(({ server_name }) => ({
        value: server_name,
        label: labelOf(server_name),
      }))}
      about={/^(?!.*(image|memory|placement group)).*\bmembers?\b/is}
      {...bind("target")}
    />
  ) : null;
}

export function GroupField({ values, bind }: Form<Settings>): JSX.Element | null {
  const groups = names(usePlacementGroups(values.project));
  const inherited = values.inherited.config["placement.group"];

  return groups.length > 0 ? (
    <Select
      label="Placement group"
      blank={inherited ? `Default (${inherited})` : "None"}
      options={groups}
      about={/placement group/i}
      {...bind("group")}
    />
  ) : null;
}

/** `blank` replaces the name of the default, if that does not come from the profiles. */
export function PoolField({
  values,
  bind,
  blank,
}: Form<Settings> & { blank?: string }): JSX.Element {
  const rooms = useRooms().filter(({ member }) => !values.target || member === values.target);
  const pools =
    usePools().data?.filter(({ status, driver }) => status === "Created" && driver !== "cephfs") ??
    [];
  const inherited = rootDisk(values.inherited.devices)?.options.pool;
  const seesProfiles = Boolean(useProfiles(values.project).data?.length);
  const isMissing = seesProfiles && !blank && !poolOf(values);

  return (
    <Select
      label="Storage pool"
      blank={blank ?? (inherited ? `Default (${inherited})` : "Default")}
      error={isMissing ? "Choose a pool, because the profiles have no root disk." : undefined}
      options={pools.map(({ name }) => ({ value: name, label: name + describeSpace(rooms, name) }))}
      about={/storage pool|No root device/i}
      {...bind("pool")}
    />
  );
}

export function NetworkField({
  values,
  bind,
  blank,
}: Form<Settings> & { blank?: string }): JSX.Element {
  const nics = Object.values(values.inherited.devices).filter(({ type }) => type === "nic");
  const inherited = nics
    .map(({ network, parent, nictype }) => network ?? parent ?? nictype)
    .join(", ");

  return (
    <NetworkPicker
      project={values.project}
      blank={blank ?? (inherited ? `Default (${inherited})` : "None")}
      about={/\bnetwork\b/i}
      {...bind("network")}
    />
  );
}

function describeSpace(rooms: Room[], pool: string): string {
  const spaces = rooms.flatMap(({ pools }) => pools[pool] ?? []);
  return spaces.length === 0
    ? ""
    : ` (${spaces.length > 1 ? "up to " : ""}${bytes(Math.max(...spaces))} free)`;
}
