// Cached reads that follow events, and keep their last result while the server cannot answer.

import { type Query, QueryClient, QueryObserver } from "@tanstack/query-core";
import { useLayoutEffect, useState } from "preact/hooks";
import { hasStatus, read } from "../api/client";
import { events } from "../api/events";

const POLL_SECONDS = 30;
/** The pause between two reads of a query, during which events accumulate. */
const PAUSE_MS = 500;
const NOTHING = {};

export interface Result<T> {
  data?: T;
  etag?: string;
  stale?: boolean;
  error?: unknown;
}

export interface QueryOptions<T> {
  /** The lifecycle actions that change the result. Events of operations have the name `operation`. */
  on?: RegExp;
  /** The seconds between reads, for changes without an event. */
  every?: number | ((result: Result<T>) => number);
  /** A replacement for the plain `GET`. */
  load?: (address: string) => Promise<Result<T>>;
  /** Whether a result is discarded when it is no longer shown. */
  fresh?: boolean;
}

const client = new QueryClient({
  defaultOptions: {
    queries: {
      // A server on the same machine also responds while the browser is offline.
      networkMode: "always",
      // Pages compute ages while they render, so an equal result also has to render them.
      structuralSharing: false,
      notifyOnChangeProps: ["data"],
      refetchOnMount: false,
    },
  },
});
client.mount();

/** The queries that wait for their next read. */
const due = new Set<Query>();

/** Returns the current result for a URL. Without a URL, nothing is read. */
export function useQuery<T>(address: string | false, options: QueryOptions<T> = {}): Result<T> {
  const result: Result<T> = address ? resultOf(address) : NOTHING;
  const [, show] = useState(result);
  useLayoutEffect(() => (address ? watch(address, options, show) : undefined), [address]);
  return result;
}

/** Reports each result for a URL, and returns the function that ends this. */
export function watch<T>(
  address: string,
  { on, every = POLL_SECONDS, load = read<T>, fresh }: QueryOptions<T>,
  listener: (result: Result<T>) => void,
): () => void {
  const queryKey = [address];
  const observer = new QueryObserver(client, {
    queryKey,
    queryFn: () => settle(address, load),
    refetchInterval: () => 1000 * (typeof every === "number" ? every : every(resultOf(address))),
  });

  // A query without observers has missed the events.
  const query = observer.getCurrentQuery();
  if (!query.isActive() && (query.isFetched() || query.promise)) {
    void refresh(address);
  }

  listener(resultOf(address));
  const stopResults = observer.subscribe(() => listener(resultOf(address)));
  const stopEvents = events.subscribe((event) => {
    const name = event.type === "lifecycle" ? event.metadata.action : event.type;
    if (event.type === "reset" || on?.test(name)) {
      void refresh(address);
    }
  });

  return () => {
    stopEvents();
    stopResults();
    if (fresh) {
      client.removeQueries({ queryKey, type: "inactive" });
    }
  };
}

/** Returns the latest result for a URL, without reading it. */
export function resultOf<T>(address: string): Result<T> {
  return client.getQueryData<Result<T>>([address]) ?? NOTHING;
}

/**
 * Reads a URL again if it is shown. A running read may predate the change, so another one follows it.
 * Cancelling it instead would never show a result while events keep arriving.
 */
export async function refresh(address: string): Promise<void> {
  const query = client.getQueryCache().find({ queryKey: [address] });
  if (!query || due.has(query)) {
    return;
  }

  due.add(query);
  do {
    await Promise.allSettled([query.promise]);
    const remainingMs = Math.min(query.state.dataUpdatedAt - Date.now(), 0) + PAUSE_MS;
    await new Promise((resolve) => setTimeout(resolve, Math.max(remainingMs, 0)));
  } while (query.promise);
  due.delete(query);

  await reload(address);
}

/** Waits for the new result of a URL that was just changed, and discards a running read. */
export function reload(address: string): Promise<void> {
  return client.invalidateQueries({ queryKey: [address] });
}

/** Returns a result with converted data. */
export function mapResult<T, U>(result: Result<T>, convert: (data: T) => U): Result<U> {
  return { ...result, data: result.data === undefined ? undefined : convert(result.data) };
}

/** Returns whether a result describes the present, so that it may be reported as fine. */
export function isCurrent(result: Result<unknown>): boolean {
  return result.data !== undefined && !result.error && !result.stale;
}

// A failure is a result too, because the library would hide its error during the next read.
async function settle<T>(
  address: string,
  load: (address: string) => Promise<Result<T>>,
): Promise<Result<T>> {
  try {
    return await load(address);
  } catch (error) {
    return hasStatus(error, 403, 404) ? { error } : { ...resultOf<T>(address), error };
  }
}
