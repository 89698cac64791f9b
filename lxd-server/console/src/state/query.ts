// Cached reads that follow events, and keep their last result while the server cannot answer.

import { hasStatus, read } from "../api/client";
import { type ApiEvent, events } from "../api/events";
import { Store, useStore } from "../lib/store";

const POLL_SECONDS = 30;
/** The pause between two reads of a query, during which events accumulate. */
const PAUSE_MS = 500;
const CACHE_SIZE = 200;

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
  every?: number;
  /** A replacement for the plain `GET`. */
  load?: (address: string) => Promise<Result<T>>;
  /** Whether a result is discarded when it is no longer shown. */
  fresh?: boolean;
}

export class Query<T> extends Store<Result<T>> {
  private isLoading = false;
  private isDue = false;
  private stop?: () => void;

  constructor(
    private readonly address: string,
    private readonly options: QueryOptions<T>,
  ) {
    super({});
  }

  get isActive(): boolean {
    return this.listeners.size > 0;
  }

  override subscribe(listener: (value: Result<T>) => void): () => void {
    const wasActive = this.isActive;
    const unsubscribe = super.subscribe(listener);
    if (!wasActive) {
      this.start();
    }

    return () => {
      unsubscribe();
      if (!this.isActive) {
        this.stop?.();
      }
    };
  }

  /** Reads the result again. */
  refresh(): void {
    void this.schedule();
  }

  protected onEvent(event: ApiEvent): void {
    const name = event.type === "lifecycle" ? event.metadata.action : event.type;
    if (event.type === "reset" || this.options.on?.test(name)) {
      this.refresh();
    }
  }

  protected load(): Promise<Result<T>> {
    return (this.options.load ?? read<T>)(this.address);
  }

  /** Runs one read at a time, so that an older response never replaces a newer one. */
  protected async schedule(): Promise<void> {
    this.isDue = true;
    if (this.isLoading) {
      return;
    }

    this.isLoading = true;
    while (this.isDue && this.isActive) {
      this.isDue = false;
      try {
        const result = await this.load();
        this.set(this.options.fresh && !this.isActive ? {} : result);
      } catch (error) {
        this.set(hasStatus(error, 403, 404) ? { error } : { ...this.value, error });
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
    this.isLoading = false;
  }

  private start(): void {
    const poll = (): void => {
      if (!document.hidden) {
        this.refresh();
      }
    };
    const timer = setInterval(poll, 1000 * (this.options.every ?? POLL_SECONDS));
    const unsubscribe = events.subscribe((event) => this.onEvent(event));
    document.addEventListener("visibilitychange", poll);

    this.stop = () => {
      if (this.options.fresh) {
        this.value = {};
      }
      clearInterval(timer);
      unsubscribe();
      document.removeEventListener("visibilitychange", poll);
    };
    this.refresh();
  }
}

const cache = new Map<string, unknown>();
const disabled = new Store({});

/** Returns the current result for a URL. Without a URL, nothing is read. */
export function useQuery<T>(address: string | false, options: QueryOptions<T> = {}): Result<T> {
  return useStore<Result<T>>(address ? cached(address, options) : disabled);
}

/** Waits for the new result of a URL that was just changed. The next poll reports a failure. */
export async function reload(address: string): Promise<void> {
  const query = cached(address, {});
  query.set(await read(address).catch(() => query.value));
}

/** Returns a result with converted data. */
export function mapResult<T, U>(result: Result<T>, convert: (data: T) => U): Result<U> {
  return { ...result, data: result.data === undefined ? undefined : convert(result.data) };
}

/** Returns whether a result describes the present, so that it may be reported as fine. */
export function isCurrent(result: Result<unknown>): boolean {
  return result.data !== undefined && !result.error && !result.stale;
}

function cached<T>(address: string, options: QueryOptions<T>): Query<T> {
  const found = cache.get(address);
  if (found instanceof Query) {
    return found;
  }

  for (const [key, query] of cache) {
    if (cache.size >= CACHE_SIZE && query instanceof Query && !query.isActive) {
      cache.delete(key);
    }
  }

  const query = new Query(address, options);
  cache.set(address, query);
  return query;
}
