// The status of protection in words, with the rules of `lxc protect status`.

import type { Moment, Protection, Replica, Subject } from "../../api/types";
import { date, duration, qualified } from "../../lib/format";

export function subjectName(
  subject: Pick<Subject, "type" | "name" | "project"> & { pool?: string },
): string {
  if (subject.type === "database") {
    return "Cluster database";
  }
  return subject.type === "volume" ? `${subject.pool}/${qualified(subject)}` : qualified(subject);
}

export function failoverOf(one: Protection): string {
  if (one.type !== "instance") {
    return "";
  }

  const rules = {
    Impossible: one.obstacle,
    "Not ready": one.readiness === "not-ready",
    "Not checked": one.readiness === "not-checked",
    Suspended: one.suspended_until,
    Automatic: one.guarded,
    Manual: one.failover === "manual",
    Off: one.count === 0,
  };
  return Object.entries(rules).find(([, applies]) => applies)?.[0] ?? "Not ready";
}

/** Returns every reason why the protection cannot be reported as fine. */
export function problemsOf(one: Protection): string[] {
  const problems = [
    one.outage && `It should be running: ${one.outage}`,
    one.obstacle,
    one.problems,
    one.backup_problems,
    one.forward_problems,
    one.suspended_until && `Failovers are suspended until ${date(one.suspended_until)}`,
  ]
    .flat()
    .filter((text): text is string => Boolean(text));

  const failover = failoverOf(one);
  return problems.length === 0 && failover.startsWith("Not")
    ? [`The failover is ${failover.toLowerCase()}`]
    : problems;
}

export function ageOf(moment: Moment | null | undefined): string {
  return moment ? `${duration(moment.age)} ago` : "";
}

export function replicasOf({ replicas, synchronous }: Protection): string {
  return replicas
    .map((one) => `${one.member}, ${stateOf(one, synchronous)}${one.online ? "" : ", offline"}`)
    .join("\n");
}

function stateOf({ age, current }: Replica, isSynchronous = false): string {
  if (current) {
    return "current";
  }
  if (typeof age !== "number") {
    return "incomplete";
  }
  return `${isSynchronous ? "stale, " : ""}${duration(age)} old`;
}

/** Returns whether a schedule has already had an effect. */
export function hasCopy(one: Protection): boolean {
  return Boolean(
    one.last_backup ||
      one.last_snapshot ||
      one.readiness === "ready" ||
      one.replicas.some((replica) => replica.taken_at),
  );
}
