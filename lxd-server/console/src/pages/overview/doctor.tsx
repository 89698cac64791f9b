import type { JSX } from "preact";
import type { Finding } from "../../api/types";
import { qualified, withoutPrecision } from "../../lib/format";
import { isCurrent, type Result, useQuery } from "../../state/query";
import { Code } from "../../ui/code";
import { Card } from "../../ui/layout";
import { Loaded, Notice } from "../../ui/status";

export function useDoctor(): Result<Finding[]> {
  return useQuery("/1.0/cluster/doctor", { on: /^(cluster-|warning-|instance-failed)/, every: 60 });
}

export function Doctor(): JSX.Element {
  const result = useDoctor();
  const list = (findings: Finding[]): JSX.Element => {
    if (findings.length === 0) {
      return isCurrent(result) ? (
        <Notice tone="good">The doctor has found no problems.</Notice>
      ) : (
        <Notice tone="neutral">The checks cannot run at the moment.</Notice>
      );
    }
    return (
      <ul class="list">
        {findings.map((finding) => (
          <Item key={finding.problem} finding={finding} />
        ))}
      </ul>
    );
  };

  return (
    <Card title="Doctor" actions={<code class="muted">lxc cluster doctor</code>}>
      <Loaded result={result}>{list}</Loaded>
    </Card>
  );
}

function Item({ finding }: { finding: Finding }): JSX.Element {
  const { problem, solution, instances = [], effects = [] } = finding;
  const consequences = [
    ...instances.map((one) => `${qualified(one)}: ${one.outcome}`),
    ...effects.map((effect) => effect.problem),
  ];

  return (
    <li class="stack">
      <Notice tone="warning">{withoutPrecision(problem)}</Notice>
      {consequences.length > 0 && <small class="lines">{consequences.join("\n")}</small>}
      {solution && <Code label="Remedy" text={solution} />}
    </li>
  );
}
