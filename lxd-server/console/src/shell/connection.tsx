import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { hasStatus } from "../api/client";
import { connectEvents, events } from "../api/events";
import type { Member } from "../api/types";
import { explain } from "../lib/failure";
import { messageOf } from "../lib/format";
import { useStore } from "../lib/store";
import { useHeartbeat, useMembers } from "../state/lists";
import { canObserve } from "../state/rights";
import { route } from "../state/route";
import { caller } from "../state/session";
import { Notice } from "../ui/status";

const LINKS_MAX = 5;

/** Reports a lost connection or quorum, and reloads all data when that or a member's status changes. */
export function ConnectionBanner(): JSX.Element | null {
  const { error, stale } = useHeartbeat();
  const members = useMembers().data;

  // The socket to a host without power looks open, even after its floating address has moved.
  const statuses = members?.map(({ status }) => status).join();
  useChange(String(hasStatus(error, 0)), connectEvents);
  useChange(statuses, connectEvents);
  useChange(statuses && `${stale} ${statuses}`, () => events.set({ type: "reset" }));

  if (error) {
    return (
      <div class="disconnected">
        <Notice tone="bad">
          <strong>{explain(messageOf(error)).sentence}.</strong> This is the last known state. The
          console reconnects automatically.
          {members && <Alternatives members={members} />}
        </Notice>
      </div>
    );
  }
  if (stale) {
    return (
      <div class="disconnected">
        <Notice tone="bad">
          <strong>This member has no quorum.</strong> This is the last known state. Changes are
          possible again when it reaches a majority of the voters.
          {canObserve() && (
            <>
              {" "}
              The <a href="/ui/">overview</a> has the remedies.
            </>
          )}
        </Notice>
      </div>
    );
  }
  if (caller().isReadOnly) {
    return (
      <Notice tone="warning">
        This session can only read, because it began without a quorum or during an upgrade. Run{" "}
        <code>lxc webui</code> for a new link.
      </Notice>
    );
  }
  return null;
}

/** Links to the same page on the other members. */
function Alternatives({ members }: { members: Member[] }): JSX.Element | null {
  const page = useStore(route);
  const isFixed = members.some(({ url }) => new URL(url).origin === location.origin);
  const others = members.filter(
    ({ server_name, status, roles }) =>
      server_name !== caller().server.environment.server_name &&
      status !== "Offline" &&
      !roles.includes("witness"),
  );
  if (others.length === 0) {
    return null;
  }

  return (
    <>
      <p>
        Other members also serve the console, but you have to log in there:
        {others.slice(0, LINKS_MAX).map(({ server_name, url }, index) => (
          <span key={server_name}>
            {index > 0 ? ", " : " "}
            <a href={url + page}>{server_name}</a>
          </span>
        ))}
        .
      </p>
      <p>
        {isFixed
          ? "To stay logged in when a member fails, add a floating address on the page Cluster."
          : "If this is a floating address, another member takes it over shortly, and you stay logged in. You can add one on the page Cluster."}
      </p>
    </>
  );
}

/** Calls a function when a known value is replaced. */
function useChange(value: string | undefined, onChange: () => void): void {
  const former = useRef(value);
  useEffect(() => {
    if (former.current !== undefined && former.current !== value) {
      onChange();
    }
    former.current = value;
  });
}
