// The queries that several pages share.

import { everywhere, read } from "../api/client";
import type {
  AuthGroup,
  Image,
  Member,
  Network,
  PlacementGroup,
  Policy,
  Pool,
  Profile,
  Project,
  Protection,
  Target,
} from "../api/types";
import { url } from "../lib/url";
import { mapResult, type Result, useQuery } from "./query";
import { withRights } from "./rights";
import { caller } from "./session";

export const CHANGE = ["can_edit", "can_delete"];
const CREATE = ["instances", "images", "networks", "profiles", "storage_volumes"].map(
  (kind) => `can_create_${kind}`,
);
/** Polling that notices failed members, which send no events. */
const HEARTBEAT = { every: 4, load: <T>(address: string) => read<T>(address, 12_000) };

export function isClustered(): boolean {
  return caller().server.environment.server_clustered;
}

/** Returns a list with the caller's rights to change its objects. */
export function useList<T>(collection: string, on: RegExp, project?: string): Result<T[]> {
  return useQuery(withRights(url(collection, { recursion: 1, project }), CHANGE), { on });
}

/** Returns a small result that shows whether the server responds and has a quorum. */
export function useHeartbeat(): Result<unknown> {
  return useQuery("/1.0/projects", HEARTBEAT);
}

export function useMembers(): Result<Member[]> {
  return useQuery<Member[]>(isClustered() && "/1.0/cluster/members?recursion=1", {
    ...HEARTBEAT,
    on: /^cluster-/,
  });
}

/** Returns the members that can have instances, pools and networks. */
export function useHosts(): Member[] {
  return useMembers().data?.filter((member) => !member.roles.includes("witness")) ?? [];
}

export function useProjects(): Result<Project[]> {
  return useQuery(withRights("/1.0/projects?recursion=1", [...CHANGE, ...CREATE, "operator"]), {
    on: /^project-/,
  });
}

export function useProject(name: string): Project | undefined {
  return useProjects().data?.find((project) => project.name === name);
}

export function usePools(): Result<Pool[]> {
  return useList("/1.0/storage-pools", /^storage-pool-/);
}

export function useProfiles(project: string): Result<Profile[]> {
  return useList("/1.0/profiles", /^profile-/, project);
}

export function useImages(project: string): Result<Image[]> {
  // The launch dialog chooses its source from the first result, so that must not be outdated.
  const address = withRights(url("/1.0/images", { recursion: 1, project }), CHANGE);
  return useQuery(address, { on: /^image-/, fresh: true });
}

export function useNetworks(project: string): Result<Network[]> {
  return mapResult(useList<Network>("/1.0/networks", /^network-/, project), (all) =>
    all.filter((network) => network.managed),
  );
}

export function usePlacementGroups(project: string): Result<PlacementGroup[]> {
  return useList("/1.0/placement-groups", /^(placement-group|instance|profile)-/, project);
}

export function useGroups(): Result<AuthGroup[]> {
  return useList("/1.0/auth/groups", /^(auth-group|identity)-/);
}

export function useTargets(): Result<Target[]> {
  return useQuery("/1.0/backup-targets?recursion=1", { on: /^backup-target-/ });
}

export function usePolicies(): Result<Policy[]> {
  return useQuery("/1.0/protection/policies?recursion=1", { on: /^protection-policy-/ });
}

export function useProtection(): Result<Protection[]> {
  return useQuery(everywhere("/1.0/protection"), {
    on: /^(offsite-|protection-|failover-|instance-failed)/,
    every: 10,
  });
}

export function names(result: Result<{ name: string }[]>): string[] {
  return result.data?.map(({ name }) => name) ?? [];
}
