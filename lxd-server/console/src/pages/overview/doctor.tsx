import type { JSX } from "preact";
import type { Finding } from "../../api/types";
import { withoutPrecision } from "../../lib/format";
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
        {findings.map(({ problem, solution }) => (
          <li key={problem} class="stack">
            <Notice tone="warning">{withoutPrecision(problem)}</Notice>
            {solution && <Code label="Remedy" text={solution} />}
          </li>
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
