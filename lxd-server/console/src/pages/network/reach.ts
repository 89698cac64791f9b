// The traffic that no rule matches, where the NICs of an OVN network differ from each other.
//
// The actions of a NIC win over those of its network.

import {
  after,
  describeUnmatched,
  type Edit,
  type Filter,
  type Guard,
  isNetwork,
  nicsOf,
  ruleSetsOf,
  unmatchedOf,
} from "./guards";

const NICS_SHOWN = 5;

/** Returns the sentences about the traffic that no rule matches, with all exceptions. */
export function describeOtherTraffic(guard: Guard): string[] {
  return [summaryOf(guard), ...overridesOf(guard)];
}

/** Returns the sentences about the state after an edit. */
export function describeOutcome(guard: Guard, edit: Edit): string[] {
  return describeOtherTraffic(after(guard, edit));
}

function summaryOf(guard: Guard): string {
  if (ruleSetsOf(guard).length > 0) {
    return describeUnmatched(unmatchedOf(guard));
  }
  return overridesOf(guard).length > 0
    ? "Only instances with their own rule sets are filtered."
    : "No rules apply, so all traffic passes.";
}

/** Describes the NICs that a network's own description does not fit. */
function overridesOf(guard: Guard): string[] {
  const isUnfiltered = ruleSetsOf(guard).length === 0;
  const usual = describeUnmatched(unmatchedOf(guard));
  const differs = (nic: Filter): boolean =>
    isUnfiltered ? ruleSetsOf(nic).length > 0 : describeUnmatched(unmatchedOf(nic)) !== usual;

  const groups = new Map<string, Filter[]>();
  for (const nic of isNetwork(guard) ? nicsOf(guard).filter(differs) : []) {
    const treatment = describeUnmatched(unmatchedOf(nic));
    groups.set(treatment, [...(groups.get(treatment) ?? []), nic]);
  }
  return [...groups].map(([treatment, nics]) => `Exception for ${namesOf(nics)}: ${treatment}`);
}

function namesOf(nics: Filter[]): string {
  const shown = nics.slice(0, NICS_SHOWN).map(({ name }) => name);
  const rest = nics.length - shown.length;
  return `${shown.join(", ")}${rest > 0 ? ` and ${rest} more` : ""}`;
}
