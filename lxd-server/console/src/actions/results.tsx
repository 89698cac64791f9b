// The results of an action on several objects, with one line for each.

import type { JSX } from "preact";
import { Failure } from "../ui/failure";
import { Badge, type Tone } from "../ui/status";
import type { SubjectResult } from "./action";

const TONES: Record<SubjectResult["status"], Tone> = {
  Done: "good",
  Failed: "bad",
  Skipped: "neutral",
};

export function Results({ results }: { results: SubjectResult[] }): JSX.Element {
  return (
    <ul class="results" aria-label="Results">
      {results.map(({ subject, status, reason }) => (
        <li key={subject}>
          <Badge tone={TONES[status]}>{status}</Badge>
          <strong>{subject}</strong>
          {status === "Failed" ? <Failure error={reason} /> : <span class="muted">{reason}</span>}
        </li>
      ))}
    </ul>
  );
}
