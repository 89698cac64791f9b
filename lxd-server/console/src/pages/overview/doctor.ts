// The server's findings about the health of the cluster.

import type { Code, Finding } from "../../api/types";
import { parseAddress } from "../../lib/url";
import { type Result, useQuery } from "../../state/query";
import type { Tone } from "../../ui/status";

const OUTAGES: Code[] = ["no-quorum", "member-offline", "member-unreachable", "database-failed"];
/** The time after which findings are checked again, because many end without an event. */
const RECHECK_SECONDS = 15;

export function useDoctor(isEnabled = true): Result<Finding[]> {
  return useQuery<Finding[]>(isEnabled && "/1.0/cluster/doctor", {
    on: /^(cluster-|warning-|instance-failed)/,
    every: ({ data }) => (data?.length ? RECHECK_SECONDS : 60),
  });
}

/** Returns whether a finding is about an outage, or about the failovers that one has left. */
export function isIncident({ code, instances = [] }: Finding): boolean {
  return OUTAGES.includes(code) || instances.length > 0;
}

/** Returns the member that a finding is about, if any. */
export function memberOf({ entity_url }: Finding): string | undefined {
  const [section, collection, name] = parseAddress(entity_url).segments;
  return section === "cluster" && collection === "members" ? name : undefined;
}

export function toneOf(findings: Finding[]): Tone {
  const isSevere = ({ code, severity }: Finding): boolean =>
    severity === "high" || OUTAGES.includes(code);
  return findings.some(isSevere) ? "bad" : "warning";
}
