// The projects that have a second site.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { endpoint } from "../../api/routes";
import type { Replication } from "../../api/types";
import { lxc } from "../../lib/command";
import { date, sentence } from "../../lib/format";
import { useProjects } from "../../state/lists";
import { isCurrent, useQuery } from "../../state/query";
import { canAdminister } from "../../state/rights";
import { ProblemText } from "../../ui/failure";
import { Card, Facts } from "../../ui/layout";
import { Badge } from "../../ui/status";
import { ageOf } from "./verdict";

/** Shows a card for each replicated project. */
export function Sites(): JSX.Element {
  const replicated = useProjects().data?.filter(({ replica_mode }) => replica_mode) ?? [];
  return (
    <>
      {replicated.map(({ name }) => (
        <Site key={name} project={name} />
      ))}
    </>
  );
}

function Site({ project }: { project: string }): JSX.Element | null {
  const result = useQuery<{ replication?: Replication }>(
    endpoint("/1.0/projects/{name}/state", project),
    { on: /^(project-|replicator-|cluster-link-)/, every: 10 },
  );
  const state = result.data?.replication;
  if (!state) {
    return null;
  }

  const canDrill = state.mode === "standby" && canAdminister();
  const last = state.last_drill;
  return (
    <Card
      title={`Second site of ${project}`}
      actions={canDrill && <ActionButton label="Run drill" action={drill(project)} />}
    >
      <Facts
        facts={{
          "This site": sentence(state.mode),
          "Other site": state.link,
          Status: <Verdict state={state} isChecked={isCurrent(result)} />,
          "Age of the oldest copy": oldest(state),
          "Last drill": last ? `${last.error ? "Failed" : "Passed"}, ${date(last.date)}` : "Never",
        }}
      />
    </Card>
  );
}

function Verdict({ state, isChecked }: { state: Replication; isChecked: boolean }): JSX.Element {
  const ofCopies = state.copies.flatMap(({ name, problem }) =>
    problem ? [`${name}: ${problem}`] : [],
  );
  const problems = [...state.problems, ...state.obstacles, ...ofCopies];
  if (problems.length > 0) {
    return (
      <>
        <Badge tone="bad">Needs attention</Badge> <ProblemText text={problems.join("\n")} />
      </>
    );
  }
  if (!isChecked) {
    return <Badge tone="neutral">Not checked</Badge>;
  }
  return oldest(state) === "" ? (
    <Badge tone="neutral">No complete copy</Badge>
  ) : (
    <Badge tone="good">Replicated</Badge>
  );
}

/** Returns the greatest age of the copies, or an empty text unless all originals have one. */
function oldest({ copies }: Replication): string {
  const wanted = copies.filter(({ deleted }) => !deleted);
  const moments = wanted.flatMap(({ current }) => current ?? []);
  const [first] = [...moments].sort((one, other) => other.age - one.age);
  return first && moments.length === wanted.length ? ageOf(first) : "";
}

function drill(project: string): Action {
  return {
    title: `Run a drill of ${project}`,
    verb: "Run",
    initial: {},
    description: "Sealed copies of its instances are started, checked and deleted.",
    steps: () => [
      {
        command: lxc("project drill", [project]),
        request: { method: "POST", url: endpoint("/1.0/projects/{name}/drill", project) },
      },
    ],
  };
}
