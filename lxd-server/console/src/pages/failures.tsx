// Failed work of all users, with its errors.

import type { JSX } from "preact";
import { events } from "../api/events";
import type { Change, History, Operation } from "../api/types";
import { date, sentence } from "../lib/format";
import { Store, useStore } from "../lib/store";
import { parseAddress, url } from "../lib/url";
import { isClustered } from "../state/lists";
import { useQuery } from "../state/query";
import { Failure } from "../ui/failure";
import { Card } from "../ui/layout";
import { objectName } from "../ui/links";
import { Loaded } from "../ui/status";
import { Table } from "../ui/table";
import { authorOf, HISTORY_LIMIT, Missing, titleOf } from "./history";

const WITNESSED_MAX = 100;
const PAGE_SIZE = 5;
/** The entries about work that never began. The table of the history has them. */
const REJECTIONS = ["login-failed", "request-failed"];

interface FailedWork {
  timestamp: string;
  title: string;
  author: string;
  error: string;
  /** Whether the text stands for an error that the history does not have. */
  isWithheld?: boolean;
}

/** The operations that have failed since the page was loaded, newest first. The server only lists them for seconds. */
const witnessed = new Store<Operation[]>([]);

export function Failures(): JSX.Element {
  return (
    <Card title="Failures">{isClustered() ? <RecordedFailures /> : <WitnessedFailures />}</Card>
  );
}

function RecordedFailures(): JSX.Element {
  const address = url("/1.0/cluster/history", { search: "-failed", limit: HISTORY_LIMIT });
  const result = useQuery<History>(address, { on: /^operation$|-failed$/, every: 10 });
  const isFailure = ({ action }: Change): boolean =>
    action.endsWith("-failed") && !REJECTIONS.includes(action);

  return (
    <Loaded result={result}>
      {({ changes, missing }) => (
        <>
          <Missing members={missing} />
          <FailureTable failures={changes.filter(isFailure).map(failureOf).reverse()} />
        </>
      )}
    </Loaded>
  );
}

function WitnessedFailures(): JSX.Element {
  const failures = useStore(witnessed).map((operation) => ({
    timestamp: operation.updated_at,
    title: titleOf(operation),
    author: authorOf(operation),
    error: operation.err,
  }));

  return (
    <>
      <small>
        A standalone server keeps no history, so this list begins when you open the console.
      </small>
      <FailureTable failures={failures} />
    </>
  );
}

function failureOf(change: Change): FailedWork {
  const { timestamp, action, source, detail } = change;
  const advice = action.startsWith("offsite-")
    ? "The page Protection has the error."
    : "Only administrators and the author see the error.";
  const error = change.error || advice;
  const work = action === "operation-failed" && detail ? detail : `${sentence(action)}:`;
  // A failed creation can have a whole list as its source.
  const { segments, project } = parseAddress(source);
  const subject = segments.length === 1 ? `in project ${project}` : objectName(source);
  return {
    timestamp,
    title: `${work} ${subject}`,
    author: authorOf(change),
    error,
    isWithheld: !change.error,
  };
}

function FailureTable({ failures }: { failures: FailedWork[] }): JSX.Element {
  const cell = ({ title, error, isWithheld }: FailedWork): JSX.Element => (
    <>
      <strong>{title}</strong>
      {isWithheld ? <p>{error}</p> : <Failure error={error} />}
    </>
  );

  return (
    <Table
      label="Failures"
      rows={failures}
      rowKey={({ timestamp, title }) => `${timestamp} ${title}`}
      pageSize={PAGE_SIZE}
      empty={<p class="muted">No failures were recorded.</p>}
      columns={[
        { title: "Time", cell: ({ timestamp }) => date(timestamp) },
        { title: "Failure", cell },
        { title: "By", cell: ({ author }) => author, kind: "detail" },
      ]}
    />
  );
}

events.subscribe((event) => {
  if (event.type === "operation" && event.metadata.status === "Failure") {
    const others = witnessed.value.filter(({ id }) => id !== event.metadata.id);
    witnessed.set([event.metadata, ...others].slice(0, WITNESSED_MAX));
  }
});
