import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Usage } from "../../api/types";
import { bytes } from "../../lib/format";
import { useStore } from "../../lib/store";
import { useQuery } from "../../state/query";
import { appearance } from "../../state/theme";
import { Failure } from "../../ui/failure";
import { Card } from "../../ui/layout";
import { Empty, Loaded, Notice } from "../../ui/status";
import type { Quantity } from "./plot";

const QUANTITIES: Quantity[] = [
  {
    title: "Processor cores",
    fields: ["cpu"],
    format: (cores) => String(Number(cores.toFixed(3))),
    least: 0.1,
  },
  { title: "Memory", fields: ["memory"], format: bytes, least: 1024 ** 2, isBinary: true },
  {
    title: "Network",
    fields: ["received", "sent"],
    format: (rate) => `${bytes(rate)}/s`,
    least: 1024,
    isBinary: true,
  },
];

export function Graphs({ url }: { url: string }): JSX.Element {
  return (
    <Card title="Last 24 hours">
      <Loaded result={useQuery<Usage>(url)}>
        {(usage) =>
          usage.samples.length === 0 ? (
            <Empty icon="health" title="No measurements yet">
              Graphs appear after a few minutes of running.
            </Empty>
          ) : (
            <div class="grid graphs">
              {QUANTITIES.map((quantity) => (
                <Graph key={quantity.title} usage={usage} quantity={quantity} />
              ))}
            </div>
          )
        }
      </Loaded>
    </Card>
  );
}

function Graph({ usage, quantity }: { usage: Usage; quantity: Quantity }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const [module, setModule] = useState<typeof import("./plot")>();
  const [error, setError] = useState<unknown>();
  const colors = useStore(appearance);
  useEffect(() => {
    import("./plot").then(setModule, setError);
  }, []);
  useEffect(
    () => (element.current ? module?.plot(element.current, usage, quantity) : undefined),
    [module, usage, quantity, colors],
  );

  const peak = Math.max(
    ...usage.samples.flatMap((sample) => quantity.fields.map((field) => sample[field])),
  );
  return (
    <figure>
      <figcaption class="row">
        <h3>{quantity.title}</h3>
        <small>Peak {quantity.format(peak)}</small>
      </figcaption>
      {error ? (
        <Notice tone="warning">
          <Failure error={error} />
        </Notice>
      ) : (
        <div ref={element} class="graph" aria-hidden="true" />
      )}
    </figure>
  );
}
