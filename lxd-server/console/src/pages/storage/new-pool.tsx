// The creation of a pool on all members, or on none.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Member } from "../../api/types";
import type { Config } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { caller } from "../../state/session";
import { Checkbox, Select, TextField } from "../../ui/fields";
import { SizeField } from "../../ui/size";
import { keysFor, namingMembers } from "../resources/everywhere";

const ABOUT_SOURCE = /source|director|device|\/|not empty/i;

interface Driver {
  meaning: string;
  /** The things that its source can name. */
  source: string;
  /** Whether a pool without a source is in a file, which has a size. */
  hasFile?: boolean;
  /** Whether all members use the same storage. */
  isRemote?: boolean;
}

const DRIVERS: Record<string, Driver> = {
  btrfs: {
    meaning: "Recommended. Snapshots and replicas are fast.",
    source: "An empty disk such as /dev/sdb, or a directory in btrfs.",
    hasFile: true,
  },
  zfs: {
    meaning: "For hosts that already run ZFS.",
    source: "An empty disk such as /dev/sdb, or a zpool.",
    hasFile: true,
  },
  lvm: {
    meaning: "For hosts that already run LVM.",
    source: "An empty disk such as /dev/sdb, or a volume group.",
    hasFile: true,
  },
  dir: {
    meaning: "Works everywhere, but each snapshot is a full copy.",
    source: "An empty directory.",
  },
  ceph: {
    meaning: "Disks in an existing Ceph cluster.",
    source: "The name of an OSD pool.",
    isRemote: true,
  },
  cephfs: {
    meaning: "Shared folders in an existing Ceph cluster.",
    source: "A file system and a directory, such as files/lxd.",
    isRemote: true,
  },
};

interface NewPool {
  name: string;
  driver: string;
  source: string;
  size: string;
  differs: boolean;
  /** The sources by member, if they differ. */
  sources: Config;
}

export function createPool(hosts: Member[]): Action<NewPool> {
  const driver = supportedDrivers().includes("btrfs") ? "btrfs" : "dir";
  const members = hosts.map(({ server_name }) => server_name);
  const disks = (values: NewPool): string[] =>
    (members.length > 0 ? members : [""])
      .filter((member) => sourceOf(values, member).startsWith("/dev/"))
      .map((member) => [sourceOf(values, member), member].filter(Boolean).join(" on "));

  return {
    title: "Create a storage pool",
    verb: "Create",
    initial: { name: "", driver, source: "", size: "", differs: false, sources: {} },
    form: (form) => <PoolForm {...form} members={members} />,
    destroys: (values) => disks(values).length > 0 && `This formats ${disks(values).join(", ")}.`,
    steps: (values) => steps(values, hosts),
  };
}

function PoolForm({ values, bind, members }: Form<NewPool> & { members: string[] }): JSX.Element {
  const driver = DRIVERS[values.driver];
  const hasFile = (members.length > 0 ? members : [""]).some((member) => isInFile(values, member));
  const hint = [driver?.source, !driver?.isRemote && "Without it, the pool is on the system disk."]
    .filter(Boolean)
    .join(" ");

  return (
    <>
      <div class="grid">
        <TextField label="Name" required about={/pool name|already exists/i} {...bind("name")} />
        <Select
          label="Driver"
          options={supportedDrivers()}
          hint={driver?.meaning}
          {...bind("driver")}
        />
      </div>
      {members.length > 1 && !driver?.isRemote && (
        <Checkbox label="The members have different sources" {...bind("differs")} />
      )}
      {hasOwnSources(values) ? (
        <>
          <small>{hint}</small>
          <div class="grid">
            {members.map((member) => (
              <TextField
                key={member}
                label={`Source on ${member}`}
                placeholder="Automatic"
                about={mentioning(sourceOf(values, member))}
                value={values.sources[member] ?? values.source}
                onChange={(source) =>
                  bind("sources").onChange({ ...values.sources, [member]: source })
                }
              />
            ))}
          </div>
        </>
      ) : (
        <TextField
          label="Source"
          placeholder="Automatic"
          hint={hint}
          about={ABOUT_SOURCE}
          {...bind("source")}
        />
      )}
      {hasFile && (
        <SizeField
          label="Size"
          placeholder="Automatic"
          hint="The size of the file that holds the pool. It can grow later."
          about={/size/i}
          {...bind("size")}
        />
      )}
    </>
  );
}

function supportedDrivers(): string[] {
  return caller().server.environment.storage_supported_drivers.map(({ Name }) => Name);
}

/** Matches the errors that contain a source, but not those with a longer one. */
function mentioning(source: string): RegExp | undefined {
  const literal = source.replace(/[^\w/]/g, "\\$&");
  return source ? new RegExp(`(?<![\\w/-])${literal}(?![\\w/-])`) : undefined;
}

function hasOwnSources({ differs, driver }: NewPool): boolean {
  return differs && !DRIVERS[driver]?.isRemote;
}

function sourceOf(values: NewPool, member: string): string {
  return ((hasOwnSources(values) ? values.sources[member] : undefined) ?? values.source).trim();
}

function isInFile(values: NewPool, member: string): boolean {
  return Boolean(DRIVERS[values.driver]?.hasFile) && sourceOf(values, member) === "";
}

function steps(values: NewPool, hosts: Member[]): Step[] {
  const { driver } = values;
  const name = values.name.trim();
  const perMember = (member: string): Config =>
    filled({ source: sourceOf(values, member), size: isInFile(values, member) ? values.size : "" });

  const own = hosts.flatMap(({ server_name }) =>
    assignments(perMember(server_name)).map((pair) => `${server_name}:${pair}`),
  );
  const hasMembers = hosts.length > 0;
  const command = hasOwnSources(values)
    ? lxc("storage create", [name, driver], { "all-members": true, member: own })
    : lxc("storage create", [name, driver, ...assignments(perMember(""))], {
        "all-members": hasMembers,
      });

  const request = checked({
    method: "POST",
    url: "/1.0/storage-pools",
    body: { name, driver, ...keysFor(hosts, perMember) },
  });
  return [{ command, request: namingMembers(hosts, request) }];
}
