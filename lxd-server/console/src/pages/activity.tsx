// Running operations, and the history of changes.

import type { JSX } from "preact";
import type { Action } from "../actions/action";
import { ActionButton } from "../actions/dialog";
import { everywhere } from "../api/client";
import { progressOf } from "../api/operations";
import type { Change, History, Operation } from "../api/types";
import { lxc } from "../lib/command";
import { explain } from "../lib/failure";
import { date, matches, sentence, withDates } from "../lib/format";
import { path, url } from "../lib/url";
import { isClustered } from "../state/lists";
import { mapResult, type Result, useQuery } from "../state/query";
import { canAdminister, canObserve } from "../state/rights";
import { useParam } from "../state/route";
import { Search } from "../ui/fields";
import { Card, Page } from "../ui/layout";
import { objectName } from "../ui/links";
import { Busy, Empty, Loaded } from "../ui/status";
import { Table } from "../ui/table";
import { Failures } from "./failures";
import { authorOf, HISTORY_LIMIT, Missing, titleOf } from "./history";

const RECENT_READ = 200;
const RECENT_SHOWN = 6;
/** The sources of changes that name no object. */
const UNNAMED = ["/1.0/auth/login-links", "/1.0/auth/sessions"];
/** The actions that change no object of the cluster. */
const UNCHANGING = /^(request-failed|instance-(exec|console|file-.*))$/;

export function ActivityPage(): JSX.Element {
  return (
    <Page
      title="Activity"
      summary={
        hasHistory()
          ? "Work in progress, failures, and who changed what."
          : "Work in progress, and failures."
      }
    >
      <Operations />
      <Failures />
      {hasHistory() && <HistoryTable />}
    </Page>
  );
}

/** Returns whether the caller can read a history. Only clusters have one. */
export function hasHistory(): boolean {
  return isClustered() && canObserve();
}

export function useOperations(kind: Operation["class"]): Result<Operation[]> {
  const result = useQuery<Partial<Record<string, Operation[]>>>(everywhere("/1.0/operations"), {
    on: /^operation$/,
  });
  return mapResult(result, ({ running = [], pending = [] }) =>
    [...running, ...pending].filter((operation) => operation.class === kind),
  );
}

export function Operations(): JSX.Element {
  const item = (operation: Operation): JSX.Element => (
    <li key={operation.id} class="row between">
      <div>
        {titleOf(operation)}
        <Busy>{progressOf(operation) || `Since ${date(operation.created_at)}`}</Busy>
      </div>
      {operation.may_cancel && canAdminister() && <ActionButton action={cancel(operation)} />}
    </li>
  );

  return (
    <Card title="Running operations">
      <Loaded result={useOperations("task")}>
        {(all) =>
          all.length === 0 ? (
            <p class="muted">No operations are running.</p>
          ) : (
            <ul class="list">{all.map(item)}</ul>
          )
        }
      </Loaded>
    </Card>
  );
}

export function RecentChanges(): JSX.Element {
  return (
    <Card title="Recent changes" actions={<a href="/ui/activity">Show all</a>}>
      <Loaded result={mapResult(useHistory(RECENT_READ), recent)}>
        {({ changes, missing }) => (
          <>
            {changes.length === 0 && <p class="muted">Nothing has changed yet.</p>}
            <ul class="list">
              {changes.map((change) => (
                <li key={keyOf(change)} class="row between">
                  {summaryOf(change)}
                  <small>
                    {authorOf(change)} · {date(change.timestamp)}
                  </small>
                </li>
              ))}
            </ul>
            <Missing members={missing} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function HistoryTable(): JSX.Element {
  const search = useParam("search");
  const isFound = (change: Change): boolean =>
    matches(
      `${change.action} ${change.source} ${detailOf(change)} ${authorOf(change)} ${change.location}`,
      search.value,
    );

  return (
    <Card title="History" actions={<Search label="Search changes" {...search} />}>
      <Loaded result={useHistory(HISTORY_LIMIT)}>
        {({ changes, missing }) => (
          <>
            <Missing members={missing} />
            {changes.length === HISTORY_LIMIT && (
              <small>
                These are the latest {HISTORY_LIMIT} changes.{" "}
                <code>lxc cluster history --search</code> also finds older ones.
              </small>
            )}
            <Table
              label="History"
              rows={changes.filter(isFound)}
              rowKey={keyOf}
              empty={<Empty icon="clock" title="No changes found" />}
              columns={[
                { title: "Time", cell: (change) => date(change.timestamp) },
                { title: "Change", text: (change) => change.action, cell: summaryOf },
                { title: "By", text: authorOf },
                { title: "Detail", text: detailOf, kind: "detail" },
                {
                  title: "Member",
                  text: (change) => change.location,
                  kind: "detail",
                },
              ]}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

/** Leaves out accesses to instances, and rejected requests, which `lxc` also sends to find out whether an object exists. */
function recent(history: History): History {
  const changes = history.changes.filter(({ action }) => !UNCHANGING.test(action));
  return { ...history, changes: changes.slice(0, RECENT_SHOWN) };
}

/** Returns the latest changes, newest first. */
function useHistory(limit: number): Result<History> {
  const result = useQuery<History>(url("/1.0/cluster/history", { limit }), { on: /ed(-over)?$/ });
  return mapResult(result, (history) => ({ ...history, changes: [...history.changes].reverse() }));
}

function summaryOf({ action, source }: Change): JSX.Element {
  return (
    <span>
      {sentence(action)} {!UNNAMED.includes(source) && <strong>{objectName(source)}</strong>}
    </span>
  );
}

function detailOf({ detail, error }: Change): string {
  return [withDates(detail ?? ""), explain(error ?? "").sentence].filter(Boolean).join(": ");
}

function keyOf(change: Change): string {
  return `${change.timestamp} ${change.action} ${change.source}`;
}

function cancel(operation: Operation): Action {
  return {
    title: `Cancel "${titleOf(operation)}"`,
    verb: "Cancel operation",
    initial: {},
    steps: () => [
      {
        command: lxc("operation delete", [operation.id]),
        request: { method: "DELETE", url: path`/1.0/operations/${operation.id}` },
      },
    ],
  };
}
