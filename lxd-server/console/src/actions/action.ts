// The description of an action, and the execution of its steps.

import type { ComponentChildren } from "preact";
import { type ApiRequest, isUnconfirmed } from "../api/client";
import { perform, type Report } from "../api/operations";
import { messageOf } from "../lib/format";
import type { Binding } from "../ui/fields";

const PARALLEL_STEPS = 8;

/** The idempotency keys of the requests whose response was lost. */
const unanswered = new Map<string, string>();

/** A request, with the command that has the same effect. */
export interface Step {
  command: string;
  /** The name under which a success is remembered, if other values must not repeat the step. */
  id?: string;
  /** Whether the values are final once it has succeeded, because it has created the object. */
  locksForm?: boolean;
  request: ApiRequest | ((report: Report) => Promise<unknown>);
  /** The name that precedes the progress and the error of this step. */
  subject?: string;
  /** The sentence that follows the error of this step. */
  advice?: string;
}

export interface Form<V> {
  values: V;
  bind: <K extends keyof V>(name: K) => Binding<V[K]>;
}

/** A dialog whose form has the values `V`, and whose last step returns `R`. */
export interface Action<V = object, R = unknown> {
  title: string;
  /** The label of the button that runs the steps. */
  verb: string;
  description?: string;
  initial: V;
  form?: (form: Form<V>) => ComponentChildren;
  /** Names the data that the action destroys with these values. */
  destroys?: (values: V) => string | false;
  /** Returns no steps while the action cannot run. */
  steps: (values: V) => Step[];
  /** Whether the steps run at the same time, and continue after a failure. */
  independent?: boolean;
  /** The objects that the user has selected for independent steps. */
  selection?: Selection;
  /** Shows the result instead of closing the dialog. */
  result?: (result: R, values: V) => ComponentChildren;
  /** The page that opens afterwards. */
  next?: string | ((values: V) => string);
}

export interface Selection {
  subjects: string[];
  /** The reason why a subject has no step. */
  skipped: string;
}

export interface SubjectResult {
  subject: string;
  status: "Done" | "Failed" | "Skipped";
  reason?: string;
}

export interface Outcome {
  /** The ids or else the commands of the steps that have succeeded. */
  done: string[];
  errors: string[];
  warnings: string[];
  /** The results of the steps that have run, in the order in which they have ended. */
  results: SubjectResult[];
  result?: unknown;
}

export async function runSteps(
  steps: Step[],
  independent: boolean,
  report: Report,
): Promise<Outcome> {
  const outcome: Outcome = { done: [], errors: [], warnings: [], results: [] };
  const queue = steps.values();

  const work = async (): Promise<void> => {
    for (const { command, id, request, subject, advice } of queue) {
      // The title of an action names its only object.
      const prefix = subject && !(independent && steps.length === 1) ? `${subject}: ` : "";
      const show: Report = (text) =>
        report(
          steps.length > 1
            ? `${outcome.done.length} of ${steps.length} done. ${prefix}${text}`
            : text,
        );

      try {
        outcome.result = await runStep(request, show);
        outcome.done.push(id ?? command);
        outcome.warnings.push(...warningsOf(outcome.result).map((text) => prefix + text));
        outcome.results.push({ subject: subject ?? command, status: "Done" });
      } catch (error) {
        const reason = `${messageOf(error)}\n${advice ?? ""}`.trim();
        outcome.errors.push(prefix + reason);
        outcome.results.push({ subject: subject ?? command, status: "Failed", reason });
        if (!independent) {
          return;
        }
      }
    }
  };

  await Promise.all(Array.from({ length: independent ? PARALLEL_STEPS : 1 }, work));
  return outcome;
}

/** Returns one result for each object of an action on several, and otherwise none. The latest attempt counts. */
export function resultsOf(
  { independent, selection }: Pick<Action, "independent" | "selection">,
  steps: Step[],
  known: SubjectResult[],
): SubjectResult[] {
  const planned = steps.map(({ subject, command }) => subject ?? command);
  const subjects = selection?.subjects ?? planned;
  if (!independent || subjects.length < 2) {
    return [];
  }

  const latest = new Map(known.map((result) => [result.subject, result]));
  return subjects.flatMap((subject): SubjectResult[] => {
    const result = latest.get(subject);
    if (result) {
      return [result];
    }
    return steps.length === 0 || planned.includes(subject)
      ? []
      : [{ subject, status: "Skipped", reason: selection?.skipped }];
  });
}

export function runStep(request: Step["request"], report: Report): Promise<unknown> {
  return typeof request === "function" ? request(report) : performOnce(request, report);
}

function warningsOf(result: unknown): string[] {
  return (result as { warnings?: string[] } | null)?.warnings ?? [];
}

/** Sends a request so that repeating it after a lost response has no second effect. */
async function performOnce(request: ApiRequest, report: Report): Promise<unknown> {
  if (request.body instanceof Blob) {
    return perform(request, report);
  }

  const id = JSON.stringify(request);
  const key = unanswered.get(id) ?? crypto.randomUUID();
  unanswered.delete(id);

  try {
    return await perform(
      { ...request, headers: { ...request.headers, "Idempotency-Key": key } },
      report,
    );
  } catch (error) {
    if (isUnconfirmed(error)) {
      unanswered.set(id, key);
    }
    throw error;
  }
}
