import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { hasStatus } from "../api/client";
import { connectEvents, events } from "../api/events";
import { messageOf } from "../lib/format";
import { useHeartbeat, useMembers } from "../state/lists";
import { caller } from "../state/session";
import { Notice } from "../ui/status";

/** Reports a lost connection or quorum, and reloads all data when that or a member's status changes. */
export function ConnectionBanner(): JSX.Element | null {
  const { error, stale } = useHeartbeat();
  const members = useMembers().data;

  // The socket to a host without power looks open.
  useChange(String(hasStatus(error, 0)), connectEvents);
  useChange(members && [stale, ...members.map(({ status }) => status)].join(), () =>
    events.set({ type: "reset" }),
  );

  if (error) {
    return (
      <Notice tone="bad">
        <strong>{messageOf(error)}.</strong> This is the last known state. The console reconnects
        automatically{members ? ", and every other member also serves it" : ""}.
      </Notice>
    );
  }
  if (stale) {
    return (
      <Notice tone="bad">
        <strong>This member has no quorum.</strong> This is the last known state. Changes are
        possible again when it reaches a majority of the voters. For a diagnosis, run{" "}
        <code>lxd cluster doctor</code> on a member.
      </Notice>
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
