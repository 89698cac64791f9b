// The presentation of every failure: a sentence, the next step, and the causes on request.

import type { JSX } from "preact";
import { explain } from "../lib/failure";
import { messageOf } from "../lib/format";

interface FailureProps {
  error: unknown;
  /** The next step if the cause is not a known one. It is empty if the page has remedies. */
  advice?: string;
}

/** Shows an error without a frame, for a field, a list or a `Notice`. */
export function Failure({ error, advice: fallback }: FailureProps): JSX.Element {
  const { sentence, advice, details } = explain(messageOf(error), fallback);
  return (
    <div class="failure">
      <p>{sentence}</p>
      {advice && <p class="advice">{advice}</p>}
      {details && (
        <details>
          <summary>Details</summary>
          <pre>{details}</pre>
        </details>
      )}
    </div>
  );
}

/** Shows each line of the problems that the server has found. They come with their own remedies. */
export function ProblemText({ text }: { text: string }): JSX.Element {
  return (
    <div>
      {text.split("\n").map((line) => (
        <Failure key={line} error={line} advice="" />
      ))}
    </div>
  );
}
