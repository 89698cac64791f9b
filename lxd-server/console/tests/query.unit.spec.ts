import { expect, test } from "@playwright/test";
import { ApiError } from "../src/api/client";
import { events } from "../src/api/events";
import type { Lifecycle } from "../src/api/types";
import { isCurrent, type QueryOptions, type Result, reload, watch } from "../src/state/query";

interface Read {
  resolve: (result: Result<string>) => void;
  reject: (error: Error) => void;
}

/** A query whose reads the test answers. */
class Probe {
  readonly reads: Read[] = [];
  readonly results: Result<string>[] = [];
  readonly stop: () => void;

  constructor(options: QueryOptions<string> = {}) {
    const load = (): Promise<Result<string>> =>
      new Promise((resolve, reject) => this.reads.push({ resolve, reject }));
    this.stop = watch(test.info().title, { on: /^profile-/, load, ...options }, (result) =>
      this.results.push(result),
    );
    probes.push(this);
  }

  get result(): Result<string> {
    return this.results.at(-1) ?? {};
  }

  /** Waits until a read has begun. */
  async read(index: number): Promise<Read> {
    await expect.poll(() => this.reads.length, { intervals: [10] }).toBeGreaterThan(index);
    return this.reads[index] as Read;
  }

  /** Ends a read, and waits for its result. */
  async answer(index: number, answer: Result<string> | Error): Promise<void> {
    const { resolve, reject } = await this.read(index);
    const known = this.results.length;
    if (answer instanceof Error) {
      reject(answer);
    } else {
      resolve(answer);
    }
    await expect.poll(() => this.results.length, { intervals: [10] }).toBeGreaterThan(known);
  }
}

const probes: Probe[] = [];

test.afterEach(() => {
  for (const probe of probes.splice(0)) {
    probe.stop();
  }
});

function publish(action: string): void {
  events.set({ type: "lifecycle", metadata: { action, source: "" } as Lifecycle });
}

test("events during a read cause one more read after it", async () => {
  const probe = new Probe();
  const unrelated = { count: 0 };
  const load = async (): Promise<Result<number>> => ({ data: ++unrelated.count });
  const stop = watch("images", { on: /^image-/, load }, () => undefined);

  publish("profile-created");
  publish("profile-updated");
  await probe.answer(0, { data: "before" });
  await probe.answer(1, { data: "after" });
  stop();

  expect(probe.results.map(({ data }) => data)).toEqual([undefined, "before", "after"]);
  expect(probe.reads).toHaveLength(2);
  expect(unrelated.count).toBe(1);
});

test("the last result stays during an outage, but is not current", async () => {
  const probe = new Probe();
  await probe.answer(0, { data: "known" });
  expect(isCurrent(probe.result)).toBe(true);

  events.set({ type: "reset" });
  await probe.answer(1, new ApiError(0, "The server does not respond"));
  events.set({ type: "reset" });
  await probe.read(2);
  expect([probe.result.data, isCurrent(probe.result)]).toEqual(["known", false]);

  await probe.answer(2, { data: "without a quorum", stale: true });
  expect([probe.result.error, isCurrent(probe.result)]).toEqual([undefined, false]);
});

test("a deleted object does not return during an outage", async () => {
  const probe = new Probe();
  await probe.answer(0, { data: "known" });

  for (const [index, status] of [404, 503].entries()) {
    void reload(test.info().title);
    await probe.answer(index + 1, new ApiError(status, "Failed"));
    expect(probe.result).toEqual({ error: expect.objectContaining({ status }) });
  }
});

test("an older response never replaces a newer one", async () => {
  const probe = new Probe();
  await probe.answer(0, { data: "first" });
  publish("profile-updated");
  const slow = await probe.read(1);

  const reloaded = reload(test.info().title);
  await probe.answer(2, { data: "saved" });
  await reloaded;
  slow.resolve({ data: "outdated" });
  publish("profile-updated");
  await probe.answer(3, { data: "last" });

  expect(probe.results.map(({ data }) => data)).toEqual([undefined, "first", "saved", "last"]);
});

test("observers share a read, and a page that returns reads again", async () => {
  const first = new Probe();
  await first.answer(0, { data: "cached" });
  const second = new Probe();
  expect([second.result.data, second.reads.length]).toEqual(["cached", 0]);
  first.stop();
  second.stop();

  const returned = new Probe();
  expect(returned.result.data).toBe("cached");
  await returned.answer(0, { data: "new" });
  expect(returned.result.data).toBe("new");
});

test("a fresh result is discarded when it is no longer shown", async () => {
  const first = new Probe({ fresh: true });
  await first.answer(0, { data: "outdated" });
  first.stop();

  expect(new Probe({ fresh: true }).result).toEqual({});
});
