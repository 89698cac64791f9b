// The type checker runs the lines with `@ts-expect-error`, and fails if one of them compiles.

import { expect, test } from "@playwright/test";
import type { Action } from "../src/actions/action";
import { modify } from "../src/api/modify";
import { checked, endpoint } from "../src/api/routes";
import { url } from "../src/lib/url";

const STATE = url(endpoint("/1.0/instances/{name}/state", "a/b"), { project: "p" });
const PROFILE = endpoint("/1.0/profiles/{name}", "web");

test("a checked request has its escaped URL and its body", () => {
  expect(checked({ method: "PUT", url: STATE, body: { action: "stop" } })).toEqual({
    method: "PUT",
    url: "/1.0/instances/a%2Fb/state?project=p",
    body: { action: "stop" },
  });
});

export function wrongRequests(text: string): Action["steps"] {
  const misspelled = { action: "stop", forse: true };
  const nested = { aliases: [{ name: "a", descripton: "" }] };

  // @ts-expect-error The field has another type.
  checked({ method: "PUT", url: STATE, body: { action: "stop", timeout: "5" } });
  // @ts-expect-error The field does not exist.
  checked({ method: "PUT", url: STATE, body: misspelled });
  // @ts-expect-error The field of the item does not exist.
  checked({ method: "POST", url: "/1.0/images", body: nested });
  // @ts-expect-error The field belongs to another route.
  checked({ method: "PUT", url: PROFILE, body: { description: "", action: "stop" } });
  // @ts-expect-error The route has another method.
  checked({ method: "POST", url: STATE, body: { action: "stop" } });
  // @ts-expect-error The route is unknown.
  checked({ method: "PUT", url: text, body: { action: "stop" } });
  // @ts-expect-error The placeholder is still in the URL.
  checked({ method: "PUT", url: "/1.0/profiles/{name}", body: { description: "" } });
  // @ts-expect-error The placeholder has no value.
  endpoint("/1.0/profiles/{name}");
  // @ts-expect-error The field does not exist.
  void modify(PROFILE, () => ({ description: "", confg: {} }));

  // @ts-expect-error The body has not been checked.
  return () => [{ command: "", request: { method: "PUT", url: STATE, body: { action: "stop" } } }];
}
