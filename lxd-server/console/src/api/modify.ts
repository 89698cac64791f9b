import type { RouteUrl } from "../lib/url";
import { call, hasStatus, read } from "./client";
import { type Body, type Exact, type RouteFor, unchecked } from "./routes";

const ATTEMPTS = 3;

/** Sends a `PATCH` that depends on the present object, without overwriting a concurrent change. */
export async function modify<T, R extends RouteFor<"PATCH">, B extends Body<"PATCH", R>>(
  address: RouteUrl<R>,
  patch: (present: T) => Exact<B, Body<"PATCH", R>>,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const { data, etag } = await read<T>(address);
    const body = unchecked(patch(data));
    try {
      await call({ method: "PATCH", url: address, body, headers: { "If-Match": etag } });
      return;
    } catch (error) {
      if (attempt === ATTEMPTS || !hasStatus(error, 412)) {
        throw error;
      }
    }
  }
}
