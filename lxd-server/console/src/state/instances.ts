// The list of all instances. An event only causes a read of the instance that it names.

import { everywhere, hasStatus, read } from "../api/client";
import { type ApiEvent, events } from "../api/events";
import { endpoint } from "../api/routes";
import type { Instance, InstanceFull } from "../api/types";
import { parseAddress, type RouteUrl, subpath, url } from "../lib/url";
import { isCurrent, type Result, refresh, resultOf, useQuery } from "./query";
import { withRights } from "./rights";

const ENTITLEMENTS = [
  "can_edit",
  "can_delete",
  "can_update_state",
  "can_exec",
  "can_access_files",
  "can_access_console",
  "can_manage_snapshots",
  "can_manage_backups",
];
/** The key of the list in the cache. */
const LIST = "all instances";
const POLL_SECONDS = 60;
/** The first read leaves out states and rights, which take most of the time. */
const OUTLINE = everywhere("/1.0/instances");
/** The number of changed instances above which one read of the list is cheaper. */
const PATCH_MAX = 25;
/** Addresses appear some time after a start, without an event. */
const ADDRESS_DELAYS_MS = [3000, 15_000];

export interface InstanceName {
  name: string;
  project: string;
}

/** An instance whose state may not have arrived yet. */
export type ListedInstance = Instance & Partial<Pick<InstanceFull, "state">>;

export function instanceUrl<P extends string = "">(
  { name, project }: InstanceName,
  part?: P,
): RouteUrl<`/1.0/instances/{name}${NoInfer<P>}`> {
  return url(subpath(endpoint("/1.0/instances/{name}", name), part), { project });
}

/** Returns the URL of an instance with its state, its snapshots and the caller's rights. */
function fullInstanceUrl(instance: InstanceName): string {
  return withRights(url(instanceUrl(instance), { recursion: 1 }), ENTITLEMENTS);
}

export function instanceKey({ name, project }: InstanceName): string {
  return `${project}/${name}`;
}

/** The instances that events have named since the last read. */
const changed = new Map<string, InstanceName>();
/** The time until which the list only needs the changed instances. */
let completeUntil = 0;
let prefetched: Promise<Result<ListedInstance[]> | undefined> | undefined;

/** Begins the first read while the caller is still being identified. */
export function prefetchInstances(): void {
  prefetched = read<Instance[]>(OUTLINE).catch(() => undefined);
}

export function useInstances(): Result<ListedInstance[]> {
  return useQuery(LIST, { every: POLL_SECONDS, load: readList });
}

export function useInstance(name: InstanceName): Result<ListedInstance> {
  return useQuery(fullInstanceUrl(name), { on: /^instance-/, every: 10 });
}

function follow(event: ApiEvent): void {
  if (event.type === "operation") {
    const { status, resources } = event.metadata;
    if (status === "Success") {
      resources?.instances?.forEach(touch);
    }
  } else if (
    event.type === "reset" ||
    (event.type === "lifecycle" && event.metadata.action === "instance-renamed")
  ) {
    refreshAll();
  } else if (event.type === "lifecycle") {
    const { action, source } = event.metadata;
    touch(source);
    for (const delay of /started|failed-over/.test(action) ? ADDRESS_DELAYS_MS : []) {
      setTimeout(() => touch(source), delay);
    }
  }
}

function touch(source: string): void {
  const { segments, project } = parseAddress(source);
  const [collection, name] = segments;
  if (collection === "instances" && name) {
    changed.set(instanceKey({ name, project }), { name, project });
    void refresh(LIST);
  }
}

function refreshAll(): void {
  completeUntil = 0;
  void refresh(LIST);
}

async function readList(): Promise<Result<ListedInstance[]>> {
  const former = resultOf<ListedInstance[]>(LIST);
  const names = [...changed.values()];
  changed.clear();

  if (!former.data) {
    const early = prefetched;
    prefetched = undefined;
    const outline = (await early) ?? (await read<Instance[]>(OUTLINE));
    refreshAll();
    return outline;
  }

  // A read without changed instances is a poll.
  const isFew = names.length > 0 && names.length <= PATCH_MAX;
  return isFew && isCurrent(former) && performance.now() < completeUntil
    ? patch(former.data, names).catch(readAll)
    : readAll();
}

function readAll(): Promise<Result<ListedInstance[]>> {
  completeUntil = performance.now() + 1000 * POLL_SECONDS;
  return read(
    withRights(url("/1.0/instances", { recursion: 2, "all-projects": true }), ENTITLEMENTS),
  );
}

async function patch(
  known: ListedInstance[],
  names: InstanceName[],
): Promise<Result<ListedInstance[]>> {
  const all = new Map(known.map((instance) => [instanceKey(instance), instance]));
  const update = async (name: InstanceName): Promise<void> => {
    try {
      all.set(instanceKey(name), (await read<InstanceFull>(fullInstanceUrl(name))).data);
    } catch (error) {
      if (!hasStatus(error, 403, 404)) {
        throw error;
      }
      all.delete(instanceKey(name));
    }
  };

  await Promise.all(names.map(update));
  return { data: [...all.values()] };
}

events.subscribe(follow);
