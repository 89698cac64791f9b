import type { Step } from "../../actions/action";
import type { Member } from "../../api/types";
import type { Config } from "../../editor/document";

/** Returns the steps that define a pool or a network on each member, and then create it. */
export function createEverywhere(
  hosts: Member[],
  keys: { shared: Config; perMember: Config },
  step: (config: Config, target?: string) => Step,
): Step[] {
  if (hosts.length === 0) {
    return [step({ ...keys.shared, ...keys.perMember })];
  }
  return [
    ...hosts.map(({ server_name }) => ({
      ...step(keys.perMember, server_name),
      subject: server_name,
    })),
    {
      ...step(keys.shared),
      advice: "It remains in the list. To change the keys of its members, delete it there first.",
    },
  ];
}
