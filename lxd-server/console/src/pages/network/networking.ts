// The networks that a project sees, with their forwards and the addresses of instances.

import { hasStatus, read } from "../../api/client";
import type { Instance, Network, Project } from "../../api/types";
import type { Config } from "../../editor/document";
import { parseAddress, url } from "../../lib/url";
import { instanceKey, type ListedInstance } from "../../state/instances";
import { useProjects } from "../../state/lists";
import { type Result, useQuery } from "../../state/query";
import { type Device, devicesOf } from "../instances/resources/change";
import { type Child, useChildren } from "./children";
import { useProjectNetworks } from "./shared-lists";

const FORWARDS = { segment: "forwards", on: /^network-forward-/, suits: isRouted };

export interface ForwardPort {
  protocol: string;
  listen_port: string;
  target_address: string;
  /** Empty for the listen ports. */
  target_port: string;
}

export interface Forward extends Child {
  listen_address: string;
  /** The member that has the address. */
  location: string;
  config: Config;
  ports: ForwardPort[];
}

interface Allocation {
  /** An address with its prefix length. */
  addresses: string;
  used_by: string;
  type: string;
  hwaddr: string;
  network: string;
}

export interface Networking {
  project: string;
  /** All projects that the caller can see, for their restrictions. */
  projects: Project[];
  networks: Network[];
  forwards: Forward[];
  /** The addresses by the key of their instance. */
  allocations: Map<string, Allocation[]>;
}

/** A NIC on a network that has forwards and a firewall. */
export interface Attachment {
  instance: Instance;
  nic: Device;
  network: Network;
}

/** With `allProjects`, the addresses also include those of the instances of other projects. */
export function useNetworking(project: string, allProjects = false): Result<Networking> {
  const networks = useProjectNetworks(project);
  const projects = useProjects().data ?? [];
  const forwards = useChildren<Forward>(project, FORWARDS);
  const allocations = useQuery(
    url("/1.0/network-allocations", allProjects ? { "all-projects": true } : { project }),
    {
      on: /^(instance-(created|updated|renamed|deleted|started)|network-updated)/,
      load: readAllocations,
    },
  );

  const error = networks.error ?? forwards.error ?? allocations.error;
  if (!networks.data || !forwards.data || !allocations.data) {
    return { error };
  }
  return {
    error,
    stale: networks.stale,
    data: {
      project,
      projects,
      networks: networks.data,
      forwards: forwards.data,
      allocations: allocations.data,
    },
  };
}

/** Returns whether the hosts route the traffic of a network, so that they can forward and filter it. */
export function isRouted({ type, status }: Network): boolean {
  return (type === "bridge" || type === "ovn") && status !== "Pending";
}

export function attachmentsOf(
  { networks }: Pick<Networking, "networks">,
  instance: Instance,
): Attachment[] {
  return devicesOf(instance, "nic").flatMap((nic) => {
    const network = networks.find(({ name }) => name === nic.options.network);
    return network && isRouted(network) ? [{ instance, nic, network }] : [];
  });
}

/** Returns the addresses that the network has assigned to a NIC, or else those that it reports. */
export function addressesOf(
  networking: Networking,
  instance: ListedInstance,
  nic: Device,
): string[] {
  const hwaddr = nic.options.hwaddr ?? instance.config[`volatile.${nic.name}.hwaddr`] ?? "";
  const isOwn = (other: { hwaddr: string }): boolean =>
    other.hwaddr.toLowerCase() === hwaddr.toLowerCase();

  const assigned = (networking.allocations.get(instanceKey(instance)) ?? [])
    .filter((one) => one.network === nic.options.network && isOwn(one))
    .map(({ addresses }) => addresses.replace(/\/\d+$/, ""));
  const reported = (Object.values(instance.state?.network ?? {}).find(isOwn)?.addresses ?? [])
    .filter(({ scope }) => scope === "global")
    .map(({ address }) => address);
  return assigned.length > 0 ? assigned : reported;
}

async function readAllocations(address: string): Promise<Result<Networking["allocations"]>> {
  const { data } = await read<Allocation[]>(address).catch((error: unknown) => {
    // The permission for an instance does not include the one for its project.
    if (hasStatus(error, 403)) {
      return { data: [] };
    }
    throw error;
  });

  const all: Networking["allocations"] = new Map();
  for (const allocation of data.filter(({ type }) => type === "instance")) {
    const { segments, project } = parseAddress(allocation.used_by);
    const key = instanceKey({ name: segments[1] ?? "", project });
    all.set(key, [...(all.get(key) ?? []), allocation]);
  }
  return { data: all };
}
