// The description of an action, and the execution of its steps.

import type { ComponentChildren } from "preact";
import type { ApiRequest } from "../api/client";
import { perform, type Report } from "../api/operations";
import { messageOf } from "../lib/format";
import type { Binding } from "../ui/fields";

const PARALLEL_STEPS = 8;

/** A request, with the command that has the same effect. */
export interface Step {
  command: string;
  request: ApiRequest | ((report: Report) => Promise<unknown>);
  /** The name that precedes the progress and the error of this step. */
  subject?: string;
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
  /** Shows the result instead of closing the dialog. */
  result?: (result: R, values: V) => ComponentChildren;
  /** The page that opens afterwards. */
  next?: string;
}

export interface Outcome {
  /** The commands of the steps that have succeeded. */
  done: string[];
  errors: string[];
  warnings: string[];
  result?: unknown;
}

export async function runSteps(
  steps: Step[],
  independent: boolean,
  report: Report,
): Promise<Outcome> {
  const outcome: Outcome = { done: [], errors: [], warnings: [] };
  const queue = steps.values();

  const work = async (): Promise<void> => {
    for (const { command, request, subject } of queue) {
      const prefix = subject ? `${subject}: ` : "";
      const show: Report = (text) =>
        report(
          steps.length > 1
            ? `${outcome.done.length} of ${steps.length} done. ${prefix}${text}`
            : text,
        );

      try {
        outcome.result = await (typeof request === "function"
          ? request(show)
          : perform(request, show));
        outcome.done.push(command);
        outcome.warnings.push(
          ...((outcome.result as { warnings?: string[] } | null)?.warnings ?? []),
        );
      } catch (error) {
        outcome.errors.push(prefix + messageOf(error));
        if (!independent) {
          return;
        }
      }
    }
  };

  await Promise.all(Array.from({ length: independent ? PARALLEL_STEPS : 1 }, work));
  return outcome;
}
