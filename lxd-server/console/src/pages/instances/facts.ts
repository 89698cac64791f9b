import type { ListedInstance } from "../../state/instances";

export function typeOf({ type }: ListedInstance): string {
  return type === "virtual-machine" ? "Virtual machine" : "Container";
}

/** Returns the global addresses, those of IPv4 first. */
export function addressesOf({ state }: ListedInstance): string[] {
  return Object.values(state?.network ?? {})
    .flatMap(({ addresses }) => addresses)
    .filter(({ scope }) => scope === "global")
    .sort((a, b) => a.family.localeCompare(b.family))
    .map(({ address }) => address);
}
