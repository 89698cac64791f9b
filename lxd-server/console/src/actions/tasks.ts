// The actions that this page has run. Those with problems are stored until they are dismissed.

import { Store } from "../lib/store";
import { guardUnload } from "../state/route";
import { caller } from "../state/session";
import type { SubjectResult } from "./action";

const SUCCESSES_MAX = 20;
const INTERRUPTION =
  "The page was closed before this task ended. Transfers and remaining steps were cancelled, but the server continues operations that had begun.";

export interface Task {
  id: string;
  title: string;
  startedAt: string;
  status: "Running" | "Done" | "Failed" | "Interrupted";
  progress?: string;
  /** The errors and the warnings. */
  problems: string[];
  /** The results of an action on several objects. */
  results?: SubjectResult[];
}

/** The tasks, newest first. */
export const tasks = new Store<Task[]>([]);

/** Whether the page is being closed, which fails its requests without a fault of the server. */
let isClosing = false;

/** Adds a task, or replaces the one with its id. */
export function recordTask(task: Task): void {
  const all = [task, ...tasks.value.filter(({ id }) => id !== task.id)].sort(newestFirst);
  const surplus = all.filter(isSuccess).slice(SUCCESSES_MAX);
  tasks.set(all.filter((one) => !surplus.includes(one)));
  if (!isClosing) {
    store(task);
  }
}

export function dismissTask(task: Task): void {
  tasks.set(tasks.value.filter(({ id }) => id !== task.id));
  localStorage.removeItem(keyPrefix() + task.id);
}

export function isRunning({ status }: Task): boolean {
  return status === "Running";
}

export function isSuccess({ status, problems }: Task): boolean {
  return status === "Done" && problems.length === 0;
}

/** Loads the stored tasks of the caller. */
export function restoreTasks(): void {
  const keys = Object.keys(localStorage).filter((key) => key.startsWith(keyPrefix()));
  tasks.set(keys.flatMap(load).sort(newestFirst));
}

// Each task has its own key, so that several tabs never overwrite each other's failures.
function store(task: Task): void {
  const key = keyPrefix() + task.id;
  try {
    if (task.problems.length > 0 || task.status === "Failed") {
      localStorage.setItem(key, JSON.stringify(task));
    } else {
      localStorage.removeItem(key);
    }
  } catch {
    // If the storage is full, the task remains visible until the next reload.
  }
}

function load(key: string): Task[] {
  try {
    const task: Task = JSON.parse(localStorage.getItem(key) ?? "");
    return Array.isArray(task.problems) ? [task] : [];
  } catch {
    return [];
  }
}

function keyPrefix(): string {
  const { authentication_method: method, id } = caller().identity;
  return `lxd.task/${method}/${encodeURIComponent(id)}/`;
}

function newestFirst(a: Task, b: Task): number {
  return b.startedAt.localeCompare(a.startedAt) || a.id.localeCompare(b.id);
}

addEventListener("pagehide", () => {
  isClosing = true;
  for (const task of tasks.value.filter(isRunning)) {
    store({ ...task, status: "Interrupted", progress: undefined, problems: [INTERRUPTION] });
  }
});

addEventListener("pageshow", () => {
  isClosing = false;
});

guardUnload(() => tasks.value.some(isRunning));
