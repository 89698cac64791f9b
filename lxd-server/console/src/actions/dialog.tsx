// The dialog of every action: its form, its command, its progress and its errors.

import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { events } from "../api/events";
import type { Report } from "../api/operations";
import { Store, useStore } from "../lib/store";
import { navigate, route } from "../state/route";
import { Button } from "../ui/button";
import { Code } from "../ui/code";
import { Failure } from "../ui/failure";
import { FormErrors } from "../ui/frame";
import { Busy, Notice } from "../ui/status";
import { notify, notifyBriefly } from "../ui/toasts";
import {
  type Action,
  type Form,
  type Outcome,
  resultsOf,
  runSteps,
  type Step,
  type SubjectResult,
} from "./action";
import { passesChecks } from "./checks";
import { Results } from "./results";
import { recordTask } from "./tasks";

const current = new Store<JSX.Element | null>(null);

export function Dialogs(): JSX.Element | null {
  return useStore(current);
}

interface ActionButtonProps<V, R> {
  action: Action<V, R>;
  look?: "primary" | "danger";
  label?: string;
}

export function openDialog<V, R>(action: Action<V, R>): void {
  current.set(<Dialog key={Symbol()} action={action} />);
}

export function ActionButton<V, R>({ action, look, label }: ActionButtonProps<V, R>): JSX.Element {
  return (
    <Button look={look} onClick={() => openDialog(action)}>
      {label ?? action.verb}
    </Button>
  );
}

/** Runs the steps of an action as a task of the drawer. */
async function runTask<V, R>(
  id: string,
  action: Action<V, R>,
  steps: Step[],
  report: Report,
  summarize: (latest: SubjectResult[]) => SubjectResult[],
): Promise<Outcome> {
  const task = { id, title: action.title, startedAt: new Date().toISOString() };
  const show: Report = (progress) => {
    report(progress);
    recordTask({ ...task, status: "Running", progress, problems: [] });
  };

  show("Working…");
  const outcome = await runSteps(steps, action.independent ?? false, show);
  const { errors, warnings } = outcome;
  const results = summarize(outcome.results);
  recordTask({
    ...task,
    status: errors.length > 0 ? "Failed" : "Done",
    problems: results.length > 0 ? warnings : [...errors, ...warnings],
    results,
  });
  return outcome;
}

function Dialog<V, R>({ action }: { action: Action<V, R> }): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  // Another attempt replaces the task of the failed one.
  const [taskId] = useState(() => crypto.randomUUID());
  const [values, setValues] = useState(action.initial);
  const [progress, setProgress] = useState("");
  const [errors, setErrors] = useState<string[]>([]);
  const [claimed, setClaimed] = useState<string[]>([]);
  const [done, setDone] = useState<string[]>([]);
  const [attempts, setAttempts] = useState<SubjectResult[]>([]);
  const [result, setResult] = useState<ComponentChildren>();
  useLayoutEffect(() => {
    dialog.current?.showModal();
    dialog.current?.querySelector<HTMLElement>("input, select, footer button")?.focus();
    return route.subscribe(() => dialog.current?.close());
  }, []);

  // Another attempt only repeats the steps that have not succeeded.
  const isDone = (step: Step): boolean => done.includes(step.id ?? step.command);
  const all = action.steps(values);
  const steps = all.filter((step) => !isDone(step));
  const isLocked = all.some((step) => step.locksForm && isDone(step));
  const loss = action.destroys?.(values);
  // A result such as a token can only be shown once.
  const mustStay = progress !== "" && action.result !== undefined;
  const summarize = (latest: SubjectResult[]): SubjectResult[] =>
    resultsOf(action, all, [...attempts, ...latest]);
  const results = summarize([]);
  const failed = results.filter(({ status }) => status === "Failed");
  const unclaimed = errors.filter((error) => !claimed.includes(error));
  const claim = (error: string): void => setClaimed((former) => [...former, error]);
  const close = (): void => dialog.current?.close();
  const bind: Form<V>["bind"] = (name) => ({
    value: values[name],
    onChange: (value) => setValues((former) => ({ ...former, [name]: value })),
  });

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setErrors([]);
    setClaimed([]);
    setProgress("Checking…");
    if (!(await passesChecks()) || !dialog.current?.open) {
      setProgress("");
      return;
    }

    const outcome = await runTask(taskId, action, steps, setProgress, summarize);
    const isOpen = dialog.current?.open;
    setProgress("");
    setErrors(outcome.errors);
    setAttempts([...attempts, ...outcome.results]);
    setDone([...done, ...outcome.done]);

    for (const warning of outcome.warnings) {
      notify("warning", `${action.title}: ${warning}`);
    }
    if (!isOpen && outcome.errors.length > 0) {
      notifyBriefly("warning", `Failed: ${action.title}. The error is under Tasks.`);
    }
    if (outcome.errors.length === 0 && action.result) {
      setResult(action.result(outcome.result as R, values));
    } else if (outcome.errors.length === 0) {
      notify("good", `Done: ${action.title}`);
      close();
      if (isOpen && action.next) {
        navigate(typeof action.next === "string" ? action.next : action.next(values));
      }
    }

    // Some callers may change objects without receiving their events.
    setTimeout(() => events.set({ type: "reset" }));
  };

  return (
    <dialog
      ref={dialog}
      aria-labelledby="dialog-title"
      onCancel={(event) => mustStay && event.preventDefault()}
      onClose={() => current.set(null)}
    >
      <form onSubmit={submit}>
        <h2 id="dialog-title">{action.title}</h2>
        <div class="stack">
          {result ?? (
            <>
              {action.description && <p class="muted">{action.description}</p>}
              {action.form && (
                <fieldset class="stack" disabled={progress !== "" || isLocked}>
                  <FormErrors.Provider value={{ errors, claim }}>
                    {action.form({ values, bind })}
                  </FormErrors.Provider>
                </fieldset>
              )}
              {loss && <Notice tone="warning">{loss} This cannot be undone.</Notice>}
              {results.length > 0 && <Results results={results} />}
              {steps.length > 0 && <Code text={steps.map((step) => step.command).join("\n")} />}
            </>
          )}
        </div>
        <footer class="stack">
          {unclaimed.length > 0 && (
            <Notice tone="bad">
              {failed.length > 0
                ? `${failed.length} of ${results.length} failed. Another attempt leaves out those that are done.`
                : unclaimed.map((error) => <Failure key={error} error={error} />)}
            </Notice>
          )}
          {progress && <Busy>{progress}</Busy>}
          <div class="row end">
            <Button disabled={mustStay} onClick={close}>
              {progress ? "Continue in the background" : result ? "Close" : "Cancel"}
            </Button>
            {!result && (
              <Button
                look={loss ? "danger" : "primary"}
                disabled={progress !== "" || steps.length === 0}
              >
                {action.verb}
              </Button>
            )}
          </div>
        </footer>
      </form>
    </dialog>
  );
}
