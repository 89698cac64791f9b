// The protection that a change would remove, as the server judges it.

import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useCheck } from "../../actions/checks";
import { call, hasStatus } from "../../api/client";
import { checked } from "../../api/routes";
import type { ProtectionLoss } from "../../api/types";
import { count, qualified } from "../../lib/format";
import type { Result } from "../../state/query";
import { Failure } from "../../ui/failure";
import { Notice } from "../../ui/status";

/** The pause in typing after which the server is asked. */
const DELAY_MS = 200;
const TIMEOUT_MS = 10_000;
const SHOWN_MAX = 5;

/** A change of an instance, a profile, a project or a policy. Each field replaces the stored one. */
export interface ProposedChange {
  /** The object in the API, with its project. */
  url: string;
  config?: Record<string, string>;
  devices?: Record<string, Record<string, string>>;
  profiles?: string[];
}

interface Answer extends Result<ProtectionLoss[]> {
  /** The body of its request. */
  question: string;
}

export function ProtectionPreview({ url, config, devices, profiles }: ProposedChange): JSX.Element {
  const change = { url, config, devices, profiles };
  const answer = useAnswer(change);
  const isChecking = answer.question !== JSON.stringify(change);
  useCheck(isChecking, answer.data?.length ? JSON.stringify(answer.data) : "");

  return (
    <>
      {isChecking && (
        <span class="hidden" role="status">
          Checking…
        </span>
      )}
      <Losses {...answer} />
    </>
  );
}

function Losses({ data = [], error }: Answer): JSX.Element | null {
  if (error) {
    // Saving reports an invalid change.
    return hasStatus(error, 400) ? null : (
      <div class="muted">
        The effect on protection could not be checked.
        <Failure error={error} advice="Check the page Protection after you have saved." />
      </div>
    );
  }

  return data.length === 0 ? null : (
    <Notice tone="warning">
      <strong>This change reduces protection.</strong>
      {data.slice(0, SHOWN_MAX).map((one) => (
        <p key={JSON.stringify(one)}>
          {one.type === "volume" && "Volume "}
          {qualified(one)}: {one.losses.join(" ")}
        </p>
      ))}
      {data.length > SHOWN_MAX && <p>and {count(data.length - SHOWN_MAX, "other")}</p>}
    </Notice>
  );
}

/** Returns the latest answer, which may be about an earlier change. */
function useAnswer(body: ProposedChange): Answer {
  const [answer, setAnswer] = useState<Answer>({ question: "" });
  const question = JSON.stringify(body);

  useEffect(() => {
    let isOutdated = false;
    const ask = async (): Promise<void> => {
      const signal = AbortSignal.timeout(TIMEOUT_MS);
      const request = checked({ method: "POST", url: "/1.0/protection/preview", body, signal });
      const reply = await call<ProtectionLoss[]>(request).catch((error: unknown) => ({ error }));
      if (!isOutdated) {
        setAnswer({ ...reply, question });
      }
    };

    const timer = setTimeout(ask, DELAY_MS);
    return () => {
      clearTimeout(timer);
      isOutdated = true;
    };
  }, [question]);
  return answer;
}
