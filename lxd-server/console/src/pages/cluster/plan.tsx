// The server's dry run of a failover.

import type { ComponentChildren, JSX } from "preact";
import type { PlannedFailover } from "../../api/types";
import { count } from "../../lib/format";
import { type Params, url } from "../../lib/url";
import { instanceKey } from "../../state/instances";
import { type Result, useQuery } from "../../state/query";
import { InstanceLink } from "../../ui/links";
import { Table } from "../../ui/table";

export const FAILOVER = "/1.0/protection/failover";

export function usePlan(selection: Params): Result<PlannedFailover[]> {
  return useQuery(url(FAILOVER, selection), { on: /^instance-/, every: 10, fresh: true });
}

/** Returns whether an instance has no new member, or has failed to start there. */
export function staysDown({ target, reason }: PlannedFailover): boolean {
  return !target || reason !== "";
}

interface PlanProps {
  steps: PlannedFailover[];
  outcome: (step: PlannedFailover) => ComponentChildren;
}

/** Lists the steps, beginning with the instances that stay down. */
export function PlanTable({ steps, outcome }: PlanProps): JSX.Element {
  return (
    <Table
      label="Failover plan"
      rows={[...steps].sort((a, b) => Number(staysDown(b)) - Number(staysDown(a)))}
      rowKey={instanceKey}
      pageSize={10}
      empty={<p class="muted">No instances are affected.</p>}
      columns={[
        { title: "Instance", cell: (step) => <InstanceLink instance={step} /> },
        {
          title: "Outcome",
          cell: (step) => (
            <>
              {outcome(step)}
              <small>{details(step)}</small>
            </>
          ),
        },
      ]}
    />
  );
}

function details(planned: PlannedFailover): string {
  const { target, reason, problem, lacks = [] } = planned;
  return [
    target && lossOf(planned),
    reason,
    problem,
    ...lacks.map((volume) => `Loses the volume ${volume}`),
  ]
    .filter(Boolean)
    .join(". ");
}

function lossOf({ loss, loss_if_off, disks_only }: PlannedFailover): string {
  if (loss_if_off) {
    return `Loses at most ${count(loss_if_off, "second")} of data if the host stopped when it went silent. If it kept running, its later writes are missing too`;
  }
  if (loss > 0) {
    return `Loses at most ${count(loss, "second")} of data`;
  }
  return disks_only
    ? "Its disks lose no data, but it may lose its latest snapshots, TPM state and UEFI variables"
    : "Loses no data";
}
