import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Usage } from "../../api/types";
import { bytes } from "../../lib/format";
import { useStore } from "../../lib/store";
import { url } from "../../lib/url";
import { useQuery } from "../../state/query";
import { useParam } from "../../state/route";
import { appearance } from "../../state/theme";
import { Failure } from "../../ui/failure";
import { Select } from "../../ui/fields";
import { Card } from "../../ui/layout";
import { Empty, Loaded, Notice } from "../../ui/status";
import type { Quantity } from "./plot";

const OTHER_PERIODS = [
  { value: "hour", label: "Last hour" },
  { value: "week", label: "Last 7 days" },
];

const RATE = { format: (rate: number) => `${bytes(rate)}/s`, least: 1024, isBinary: true };

const QUANTITIES: Quantity[] = [
  {
    title: "Processor cores",
    fields: ["cpu"],
    format: (cores) => String(Number(cores.toFixed(3))),
    least: 0.1,
  },
  { title: "Memory", fields: ["memory"], format: bytes, least: 1024 ** 2, isBinary: true },
  { title: "Network", fields: ["received", "sent"], ...RATE },
  { title: "Disk I/O", fields: ["read", "written"], ...RATE },
];

export function Graphs({ url: address }: { url: string }): JSX.Element {
  const period = useParam("period");
  const choice = (
    <Select label="Period" blank="Last 24 hours" options={OTHER_PERIODS} {...period} />
  );

  return (
    <Card title="Usage" actions={choice}>
      <Loaded result={useQuery<Usage>(url(address, { period: period.value }))}>
        {(usage) =>
          usage.samples.length === 0 ? (
            <Empty icon="health" title="No measurements in this period">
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
