import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Member, Pool, Volume } from "../../api/types";
import { StandardForm } from "../../editor/form";
import { assignments, filled, lxc } from "../../lib/command";
import { path, url } from "../../lib/url";
import { isClustered, useHosts, useList, usePools } from "../../state/lists";
import { mapResult } from "../../state/query";
import { caller } from "../../state/session";
import { Select, TextField } from "../../ui/fields";
import { MemberPicker, PoolPicker } from "../../ui/pickers";
import { Status } from "../../ui/status";
import { PoolMeter } from "../cluster/capacity";
import { STORAGE_TABS } from "../tabs";
import { createEverywhere } from "./everywhere";
import { type Kind, USED_BY } from "./kind";

export const pools: Kind<Pool> = {
  section: "pools",
  title: "Storage pools",
  noun: "storage pool",
  icon: "storage",
  tabs: STORAGE_TABS,
  summary: "Pools hold the disks of instances, and custom volumes.",
  advice: "Instances need a pool for their root disk.",
  useList: usePools,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/storage-pools/${name}`,
  command: ({ name }) => ({ noun: "storage", operands: [name] }),
  columns: [
    {
      title: "Status",
      cell: ({ status, unavailable_on: failed }) =>
        failed?.length ? (
          <>
            <Status status="Unavailable" /> on {failed.join(", ")}
          </>
        ) : (
          <Status status={status} />
        ),
    },
    { title: "Driver", text: ({ driver }) => driver },
    USED_BY,
  ],
  Details: PoolSpace,
  fields: ["description", "config"],
  form: (props, { driver }) => (
    <StandardForm {...props} table={{ object: `storage-${driver}`, group: "pool-conf" }} />
  ),
  hasMemberKeys: () => true,
  loss: "Its storage is erased on all members.",
  createEntitlement: "can_create_storage_pools",
  Create: () => <ActionButton look="primary" label="Create pool" action={createPool(useHosts())} />,
};

export const volumes: Kind<Volume> = {
  section: "volumes",
  title: "Volumes",
  noun: "volume",
  icon: "storage",
  tabs: STORAGE_TABS,
  feature: "features.storage.volumes",
  summary: "Custom volumes keep data independently of instances.",
  advice: "An instance uses a volume through a disk device in its configuration.",
  useList: (project) =>
    mapResult(useList<Volume>("/1.0/storage-volumes/custom", /^storage-volume-/, project), (all) =>
      all.filter(({ name }) => !name.includes("/")),
    ),
  name: ({ name }) => name,
  fullName: (volume) =>
    [`${volume.pool}/${volume.name}`, memberOf(volume)].filter(Boolean).join(" on "),
  id: (volume) => [volume.pool ?? "", volume.name, memberOf(volume)].filter(Boolean),
  url: (volume) =>
    url(path`/1.0/storage-pools/${volume.pool ?? ""}/volumes/custom/${volume.name}`, {
      target: memberOf(volume),
    }),
  command: (volume) => ({
    noun: "storage volume",
    operands: [volume.pool ?? "", volume.name],
    flags: { target: memberOf(volume) },
  }),
  columns: [
    { title: "Pool", text: ({ pool }) => pool ?? "" },
    { title: "Member", text: memberOf },
    { title: "Content", text: (volume) => volume.content_type, kind: "detail" },
    { title: "Size limit", text: ({ config }) => config.size ?? "", kind: "detail" },
    USED_BY,
  ],
  fields: ["description", "config"],
  // The volumes of all drivers have the same keys.
  form: (props) => (
    <StandardForm {...props} table={{ object: "storage-dir", group: "volume-conf" }} />
  ),
  loss: "All its data and snapshots are lost.",
  createEntitlement: "can_create_storage_volumes",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Create volume" action={createVolume(project)} />
  ),
};

function memberOf({ location }: Volume): string {
  return isClustered() ? location : "";
}

function PoolSpace({ item }: { item: Pool }): JSX.Element | null {
  const hosts = useHosts().filter(({ status }) => status !== "Offline");
  if (item.status !== "Created") {
    return null;
  }
  return (
    <div class="grid">
      {isClustered() ? (
        hosts.map(({ server_name }) => (
          <PoolMeter key={server_name} pool={item.name} target={server_name} />
        ))
      ) : (
        <PoolMeter pool={item.name} />
      )}
    </div>
  );
}

function createPool(
  hosts: Member[],
): Action<Record<"name" | "driver" | "source" | "size", string>> {
  const drivers = caller().server.environment.storage_supported_drivers.map(({ Name }) => Name);
  return {
    title: "Create a storage pool",
    verb: "Create",
    initial: { name: "", driver: "dir", source: "", size: "" },
    form: ({ bind }) => (
      <div class="grid">
        <TextField label="Name" required {...bind("name")} />
        <Select label="Driver" options={drivers} {...bind("driver")} />
        <TextField
          label="Source"
          placeholder="Automatic"
          hint="An empty disk or directory with the same path on each member."
          {...bind("source")}
        />
        <TextField
          label="Size"
          placeholder="Automatic"
          hint="Only for pools in a loop file."
          {...bind("size")}
        />
      </div>
    ),
    destroys: ({ source }) =>
      source.startsWith("/dev/") && `This formats ${source} on every member.`,
    steps: ({ name, driver, source, size }) =>
      createEverywhere(
        hosts,
        { shared: {}, perMember: filled({ source, size }) },
        (config, target) => ({
          command: lxc("storage create", [name, driver, ...assignments(config)], { target }),
          request: {
            method: "POST",
            url: url("/1.0/storage-pools", { target }),
            body: { name, driver, config },
          },
        }),
      ),
  };
}

function createVolume(
  project: string,
): Action<Record<"name" | "pool" | "size" | "type" | "target", string>> {
  return {
    title: "Create a volume",
    verb: "Create",
    initial: { name: "", pool: "", size: "", type: "filesystem", target: "" },
    form: ({ bind }) => (
      <>
        <TextField label="Name" required {...bind("name")} />
        <div class="grid">
          <PoolPicker {...bind("pool")} />
          <MemberPicker blank="Automatic" {...bind("target")} />
          <Select label="Content" options={["filesystem", "block"]} {...bind("type")} />
          <TextField label="Size limit" placeholder="Such as 10GiB" {...bind("size")} />
        </div>
      </>
    ),
    steps: ({ name, pool, size, type, target }) => [
      {
        command: lxc("storage volume create", [pool, name, ...assignments(filled({ size }))], {
          type: type === "block" && type,
          target,
          project,
        }),
        request: {
          method: "POST",
          url: url(path`/1.0/storage-pools/${pool}/volumes/custom`, { project, target }),
          body: { name, content_type: type, config: filled({ size }) },
        },
      },
    ],
  };
}
