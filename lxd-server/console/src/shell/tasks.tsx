// The tasks in the drawer.

import type { JSX } from "preact";
import { Results } from "../actions/results";
import { dismissTask, isRunning, isSuccess, type Task } from "../actions/tasks";
import { date } from "../lib/format";
import { Button, IconButton } from "../ui/button";
import { Failure } from "../ui/failure";
import { Badge, Busy, Empty, type Tone } from "../ui/status";

const TONES: Record<Task["status"], Tone> = {
  Running: "neutral",
  Done: "good",
  Failed: "bad",
  Interrupted: "warning",
};

export function TaskCounts({ tasks }: { tasks: Task[] }): JSX.Element {
  const badge = (status: Task["status"]): JSX.Element | false => {
    const amount = tasks.filter((task) => task.status === status).length;
    return amount > 0 && <Badge tone={TONES[status]}>{`${amount} ${status.toLowerCase()}`}</Badge>;
  };

  return (
    <>
      {badge("Running")}
      {badge("Failed")}
      {badge("Interrupted")}
    </>
  );
}

export function TaskList({ tasks }: { tasks: Task[] }): JSX.Element {
  const ended = tasks.filter((task) => !isRunning(task));
  const ordered = [
    ...tasks.filter(isRunning),
    ...ended.filter((task) => !isSuccess(task)),
    ...ended.filter(isSuccess),
  ];

  return (
    <section class="panel tasks" aria-label="Tasks">
      <div class="row between">
        <small>
          <a href="/ui/activity">Activity</a> also has the work of other users.
        </small>
        {ended.length > 1 && (
          <Button look="link" onClick={() => ended.forEach(dismissTask)}>
            Dismiss all
          </Button>
        )}
      </div>
      {tasks.length === 0 && <Empty icon="clock" title="No tasks" />}
      <ul class="list">
        {ordered.map((task) => (
          <Item key={task.id} task={task} />
        ))}
      </ul>
    </section>
  );
}

function Item({ task }: { task: Task }): JSX.Element {
  const { title, status, progress, problems, results = [] } = task;
  const percent = /(\d+)%/.exec(progress ?? "")?.[1];

  return (
    <li>
      <div class="row">
        <Badge tone={TONES[status]}>{status}</Badge>
        <strong>{title}</strong>
        <small class="push">{date(task.startedAt)}</small>
        {!isRunning(task) && (
          <IconButton icon="close" label={`Dismiss ${title}`} onClick={() => dismissTask(task)} />
        )}
      </div>
      {progress && <Busy>{progress}</Busy>}
      {percent && <progress aria-label={title} max={100} value={percent} />}
      {results.length > 0 && <Results results={results} />}
      {problems.map((problem) =>
        status === "Failed" && results.length === 0 ? (
          <Failure key={problem} error={problem} />
        ) : (
          <p key={problem} class="lines">
            {problem}
          </p>
        ),
      )}
    </li>
  );
}
