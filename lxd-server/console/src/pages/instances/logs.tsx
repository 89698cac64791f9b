import type { JSX } from "preact";
import { send } from "../../api/client";
import type { Instance } from "../../api/types";
import { lxc } from "../../lib/command";
import { instanceUrl } from "../../state/instances";
import { type Result, useQuery } from "../../state/query";
import { Code } from "../../ui/code";
import { Card } from "../../ui/layout";
import { Empty, Loaded } from "../../ui/status";

// biome-ignore lint/suspicious/noControlCharactersInRegex: these sequences set the colors of terminals
const ESCAPES = /\x1b\[[0-?]*[@-~]/g;

export function Logs({ instance }: { instance: Instance }): JSX.Element {
  const log = useQuery(instanceUrl(instance, "/console"), { load, every: 5 });
  return (
    <Card
      title="Console log"
      actions={
        <code class="muted">
          {lxc("console", [instance.name], { "show-log": true, project: instance.project })}
        </code>
      }
    >
      <Loaded result={log}>
        {(text) =>
          text ? (
            <Code label="Output" text={text} />
          ) : (
            <Empty icon="file" title="The log is empty">
              The instance has written nothing to its console.
            </Empty>
          )
        }
      </Loaded>
    </Card>
  );
}

async function load(url: string): Promise<Result<string>> {
  const response = await send({ method: "GET", url });
  return { data: (await response.text()).replace(ESCAPES, "").trim() };
}
