// The list of all instances. An event only causes a read of the instance that it names.

import { everywhere, hasStatus, read } from "../api/client";
import type { ApiEvent } from "../api/events";
import { endpoint } from "../api/routes";
import type { Instance, InstanceFull } from "../api/types";
import { useStore } from "../lib/store";
import { parseAddress, type RouteUrl, subpath, url } from "../lib/url";
import { Query, type Result, useQuery } from "./query";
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

class InstanceList extends Query<ListedInstance[]> {
  private prefetched?: Promise<Result<ListedInstance[]> | undefined>;
  private needsAll = true;
  private readonly changed = new Map<string, InstanceName>();

  /** Begins the first read while the caller is still being identified. */
  prefetch(): void {
    this.prefetched = read<Instance[]>(OUTLINE).catch(() => undefined);
  }

  override refresh(): void {
    this.needsAll = true;
    super.refresh();
  }

  protected override onEvent(event: ApiEvent): void {
    super.onEvent(event);
    if (event.type === "operation" && event.metadata.status === "Success") {
      for (const source of event.metadata.resources?.instances ?? []) {
        this.touch(source);
      }
    }

    if (event.type === "lifecycle") {
      const { action, source } = event.metadata;
      this.touch(source);
      for (const delay of /started|failed-over/.test(action) ? ADDRESS_DELAYS_MS : []) {
        setTimeout(() => this.touch(source), delay);
      }
    }
  }

  protected override async load(): Promise<Result<ListedInstance[]>> {
    const { data, error } = this.value;
    const changed = [...this.changed.values()];
    const needsAll = this.needsAll || error || changed.length > PATCH_MAX;
    this.changed.clear();
    this.needsAll = false;

    if (!data) {
      const { prefetched } = this;
      this.prefetched = undefined;
      const outline = (await prefetched) ?? (await read<Instance[]>(OUTLINE));
      this.refresh();
      return outline;
    }
    return needsAll ? readAll() : patch(data, changed).catch(() => readAll());
  }

  private touch(source: string): void {
    const { segments, project } = parseAddress(source);
    const [collection, name] = segments;
    if (collection === "instances" && name) {
      this.changed.set(instanceKey({ name, project }), { name, project });
      void this.schedule();
    }
  }
}

export const instanceList = new InstanceList("/1.0/instances", {
  on: /^instance-renamed/,
  every: 60,
});

export function useInstances(): Result<ListedInstance[]> {
  return useStore(instanceList);
}

export function useInstance(name: InstanceName): Result<ListedInstance> {
  return useQuery(fullInstanceUrl(name), { on: /^instance-/, every: 10 });
}

function readAll(): Promise<Result<ListedInstance[]>> {
  return read(
    withRights(url("/1.0/instances", { recursion: 2, "all-projects": true }), ENTITLEMENTS),
  );
}

async function patch(
  known: ListedInstance[],
  changed: InstanceName[],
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

  await Promise.all(changed.map(update));
  return { data: [...all.values()] };
}
