// The creation of a pool or a network, which succeeds on all members or on none.

import { runStep, type Step } from "../../actions/action";
import { ApiError, type ApiRequest } from "../../api/client";
import type { Member } from "../../api/types";
import type { Config } from "../../editor/document";
import { messageOf } from "../../lib/format";

/** The keys in the body of a request. */
export interface Keys {
  config?: Config;
  member_config?: Record<string, Config>;
}

/** Returns the keys of each host. Without hosts, `keysOf` receives an empty name. */
export function keysFor(hosts: Member[], keysOf: (member: string) => Config): Keys {
  const entries = hosts.map(({ server_name: name }) => [name, keysOf(name)]);
  return hosts.length > 0 ? { member_config: Object.fromEntries(entries) } : { config: keysOf("") };
}

/** Replaces the addresses by which the server's errors identify other members. */
export function namingMembers(hosts: Member[], request: ApiRequest): Step["request"] {
  const nameOf = (address: string): string =>
    hosts.find(({ url }) => url === `https://${address}`)?.server_name ?? address;

  return (report) =>
    runStep(request, report).catch((error: unknown) => {
      const text = messageOf(error).replace(
        /failed to notify peer (\S+):/g,
        (_, address) => `${nameOf(address)}:`,
      );
      throw new ApiError(error instanceof ApiError ? error.status : 500, text);
    });
}
