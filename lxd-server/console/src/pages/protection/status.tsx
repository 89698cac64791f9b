import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Moment, Protection } from "../../api/types";
import { matches } from "../../lib/format";
import { isClustered, useProtection } from "../../state/lists";
import { isCurrent } from "../../state/query";
import { ProblemText } from "../../ui/failure";
import { Search } from "../../ui/fields";
import { Card, Page } from "../../ui/layout";
import { InstanceLink } from "../../ui/links";
import { Badge, Empty, Loaded } from "../../ui/status";
import { type Column, Table } from "../../ui/table";
import { PROTECTION_TABS } from "../tabs";
import { useFailures } from "./reach";
import { Sites } from "./sites";
import {
  ageOf,
  failoverOf,
  levelOf,
  needsAttention,
  problemsOf,
  replicasOf,
  subjectName,
} from "./verdict";

export function ProtectionPage(): JSX.Element {
  const result = useProtection();
  const [search, setSearch] = useState("");

  return (
    <Page
      title="Protection"
      summary="The age of snapshots, replicas and backups."
      tabs={PROTECTION_TABS}
    >
      <Sites />
      <Card>
        <div class="row between">
          <Search label="Search by name or policy" value={search} onChange={setSearch} />
          <code class="muted">lxc protect status --all-projects</code>
        </div>
        <Loaded result={result}>
          {(all) => (
            <Table
              label="Protection"
              rows={all.filter((one) => matches(`${subjectName(one)} ${one.policy}`, search))}
              rowKey={(one) => `${subjectName(one)} ${one.location} ${one.target}`}
              sortBy="Status"
              empty={
                <Empty icon="shield" title="No instances or volumes found">
                  A policy gives them scheduled snapshots, replicas and backups.
                </Empty>
              }
              columns={[
                {
                  title: "Name",
                  text: subjectName,
                  cell: (one) => (
                    <>
                      {one.type === "instance" ? <InstanceLink instance={one} /> : subjectName(one)}
                      {one.policy && <small>Policy {one.policy}</small>}
                    </>
                  ),
                },
                {
                  title: "Status",
                  text: urgency,
                  cell: (one) => <Verdict one={one} isChecked={isCurrent(result)} />,
                },
                isClustered() && { title: "Failover", text: failoverOf, kind: "detail" },
                isClustered() && {
                  title: "Replicas",
                  kind: "detail",
                  cell: (one) => replicasOf(one) && <span class="lines">{replicasOf(one)}</span>,
                },
                age("Backup", (one) => one.last_backup),
                all.some((one) => one.standby) && age("Standby", (one) => one.standby),
                { ...age("Snapshot", (one) => one.last_snapshot), kind: "detail" },
                { ...age("Restore test", (one) => one.last_test), kind: "detail" },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function age(
  title: string,
  moment: (one: Protection) => Moment | null | undefined,
): Column<Protection> {
  return { title, text: (one) => moment(one)?.age ?? "never", cell: (one) => ageOf(moment(one)) };
}

function urgency(one: Protection): number {
  if (needsAttention(one)) {
    return 0;
  }
  return one.unprotected ? 1 : 2;
}

function Verdict({ one, isChecked }: { one: Protection; isChecked: boolean }): JSX.Element {
  const failures = useFailures(one.target).data ?? [];
  if (needsAttention(one) || failures.length > 0) {
    return (
      <>
        <Badge tone="bad">Needs attention</Badge>
        <small>
          <ProblemText text={[...problemsOf(one), ...failures].join("\n")} />
        </small>
      </>
    );
  }
  if (one.unprotected) {
    return <Badge tone="warning">Unprotected</Badge>;
  }
  if (!isChecked) {
    return <Badge tone="neutral">Not checked</Badge>;
  }

  return levelOf(one) === "protected" ? (
    <Badge tone="good">Protected</Badge>
  ) : (
    <Badge tone="neutral">No copy yet</Badge>
  );
}
