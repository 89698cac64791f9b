import type { JSX } from "preact";
import { ActionButton } from "../../actions/dialog";
import type { Protection } from "../../api/types";
import { bytes, count, date } from "../../lib/format";
import { url } from "../../lib/url";
import { instanceUrl, type ListedInstance } from "../../state/instances";
import { isClustered } from "../../state/lists";
import { useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { ProblemText } from "../../ui/failure";
import { Card, Facts } from "../../ui/layout";
import { MemberLink } from "../../ui/links";
import { Loaded, Notice } from "../../ui/status";
import { protect } from "../protection/actions";
import { ageOf, failoverOf, problemsOf, replicasOf, survives } from "../protection/verdict";
import { Graphs } from "../usage/graphs";
import { addressesOf, healthOf, isApplication, typeOf } from "./facts";
import { Logs } from "./logs";
import { LastRuns, scheduleOf } from "./runs";

export function Summary({ instance }: { instance: ListedInstance }): JSX.Element {
  const { name, project, config, state } = instance;
  const protection = useQuery<Protection[]>(url("/1.0/protection", { instance: name, project }), {
    on: /^(instance|offsite)-/,
    every: 10,
  });
  const limits = instance.expanded_config ?? {};
  const memory = state?.memory.usage ?? 0;

  return (
    <>
      <Card title="Details">
        <Facts
          facts={{
            Type: `${typeOf(instance)}, ${instance.architecture}`,
            Image: config["image.description"],
            Health: healthOf(instance) || false,
            "Exit code": state?.exit_code ?? false,
            Cause: state?.out_of_memory ? "Out of memory" : false,
            Schedule: scheduleOf(instance) || false,
            "Start waits because": state?.waiting || false,
            Member: isClustered() && <MemberLink name={instance.location} />,
            Profiles: instance.profiles.join(", "),
            Addresses: addressesOf(instance).join("\n"),
            CPUs: limits["limits.cpu"] || false,
            "Memory in use": memory > 0 ? bytes(memory) : "",
            "Memory limit": limits["limits.memory"] || false,
            Created: date(instance.created_at),
            "Last started": date(instance.last_used_at),
          }}
        />
      </Card>
      {state?.runs && <LastRuns runs={state.runs} />}
      {isApplication(instance) && can(instance, "can_access_console") && (
        <Logs instance={instance} />
      )}
      <Graphs url={instanceUrl(instance, "/usage")} />
      <Card
        title="Protection"
        actions={
          can(instance, "can_edit") &&
          instance.status !== "Error" && (
            <ActionButton label="Choose policy" action={protect(instance)} />
          )
        }
      >
        <Loaded result={protection}>{([one]) => one && <ProtectionFacts one={one} />}</Loaded>
      </Card>
    </>
  );
}

function ProtectionFacts({ one }: { one: Protection }): JSX.Element {
  const last = one.last_failover;
  const isInFolder =
    one.assessment.survives?.loss_of_cluster === "not-checked" && one.backup_problems.length === 0;
  return (
    <>
      {one.unprotected && (
        <Notice tone="warning">
          This instance has no scheduled snapshots, replicas or backups.
        </Notice>
      )}
      {problemsOf(one).map((problem) => (
        <Notice key={problem} tone="warning">
          <ProblemText text={problem} />
        </Notice>
      ))}
      <Facts
        facts={{
          "Survives a mistake": survives(one, "mistake"),
          "Survives its host": survives(one, "loss_of_host"),
          "Survives the cluster": survives(one, "loss_of_cluster"),
          Policy: one.policy,
          "Last snapshot": ageOf(one.last_snapshot),
          "Last backup": ageOf(one.last_backup),
          "Copy at the standby": one.standby && ageOf(one.standby),
          "Last restore test": ageOf(one.last_test),
          Failover: isClustered() && failoverOf(one),
          Replicas: isClustered() && replicasOf(one),
          "Last failover": last
            ? `${date(last.date)} from ${last.from}\nLost at most ${count(last.loss, "second")}`
            : false,
        }}
      />
      <small>
        A snapshot or a backup undoes a mistake.
        {isInFolder && " The backups are in a folder, which may or may not outlast the cluster."}
      </small>
    </>
  );
}
