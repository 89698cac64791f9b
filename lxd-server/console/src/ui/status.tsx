// Badges, notices, meters, and the states of loading.

import type { ComponentChildren, JSX } from "preact";
import { hasStatus } from "../api/client";
import { explain } from "../lib/failure";
import { bytes, messageOf } from "../lib/format";
import type { Result } from "../state/query";
import { Failure } from "./failure";
import { Icon, type IconName } from "./icon";

export type Tone = "good" | "warning" | "bad" | "neutral";

const ICONS: Record<Tone, IconName> = {
  good: "check",
  warning: "alert",
  bad: "alert",
  neutral: "info",
};
const STATUS_TONES: Record<string, Tone> = {
  Running: "good",
  Online: "good",
  Created: "good",
  Frozen: "warning",
  Evacuated: "warning",
  Pending: "warning",
  Offline: "bad",
  Error: "bad",
  Errored: "bad",
  Unavailable: "bad",
};

interface ToneProps {
  tone: Tone;
  children: ComponentChildren;
}

export function Badge({ tone, children }: ToneProps): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Status({ status }: { status: string }): JSX.Element {
  return <Badge tone={STATUS_TONES[status] ?? "neutral"}>{status}</Badge>;
}

export function Notice({ tone, children }: ToneProps): JSX.Element {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : "status"}>
      <Icon name={ICONS[tone]} />
      <div>{children}</div>
    </div>
  );
}

export function Busy({ children }: { children: ComponentChildren }): JSX.Element {
  return (
    <p class="busy" role="status">
      {children}
    </p>
  );
}

interface EmptyProps {
  icon: IconName;
  title: string;
  children?: ComponentChildren;
}

export function Empty({ icon, title, children }: EmptyProps): JSX.Element {
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children && <p>{children}</p>}
    </div>
  );
}

interface MeterProps {
  label: string;
  used: number;
  total: number;
}

/** Shows the used part of a number of bytes. */
export function Meter({ label, used, total }: MeterProps): JSX.Element {
  const percent = Math.min(100, (100 * used) / Math.max(total, 1));
  return (
    <div class="meter">
      <span>{label}</span>
      <span>
        {bytes(used)} of {bytes(total)}
      </span>
      <div class="track">
        <div class={percent >= 90 ? "full" : ""} style={{ width: `${percent}%` }} />
      </div>
    </div>
  );
}

interface LoadedProps<T> {
  result: Result<T>;
  children: (data: T) => ComponentChildren;
}

/** Renders the data of a query, or the reason why it is missing. */
export function Loaded<T>({ result: { data, error }, children }: LoadedProps<T>): JSX.Element {
  if (data !== undefined) {
    return (
      <>
        {Boolean(error) && (
          <p class="outdated" title={explain(messageOf(error)).sentence}>
            Last known state
          </p>
        )}
        {children(data)}
      </>
    );
  }
  if (hasStatus(error, 403)) {
    return <Empty icon="person" title="Your permissions do not include this information" />;
  }
  return error ? (
    <Notice tone="warning">
      <Failure error={error} />
    </Notice>
  ) : (
    <Busy>Loading…</Busy>
  );
}
