import { bytes, messageOf } from "../lib/format";
import { path } from "../lib/url";
import { ApiError, type ApiRequest, call, hasStatus, openSocket, read } from "./client";
import { events } from "./events";
import type { Operation } from "./types";

const SUCCESS = 200;
const POLL_ATTEMPTS = 15;
const POLL_MS = 2000;

export type Report = (progress: string) => void;

/** Returns the progress that an operation reports, or an empty text. */
export function progressOf(operation: Operation): string {
  const entries = Object.entries(operation.metadata ?? {});
  return String(entries.find(([key]) => key.endsWith("_progress"))?.[1] ?? "");
}

/** Sends a request and waits for its task. Returns the metadata of the response or the operation. */
export async function perform(request: ApiRequest, report?: Report): Promise<unknown> {
  const size = request.body instanceof Blob ? request.body.size : 0;
  const onSent = (sent: number): void =>
    report?.(
      sent < size
        ? `Uploading: ${Math.floor((100 * sent) / size)}% of ${bytes(size)}`
        : "Uploaded. The server is storing the file…",
    );

  const reply = await call<Operation>({ ...request, onSent });
  if (!reply.isOperation) {
    return reply.data;
  }

  let operation = reply.data;
  let delayMs = 50;
  while (operation.class === "task" && operation.status_code < SUCCESS) {
    report?.(progressOf(operation) || operation.description);
    operation = (await nextEvent(operation.id, delayMs)) ?? (await poll(operation.id));
    delayMs = Math.min(3 * delayMs, POLL_MS);
  }

  if (operation.status_code > SUCCESS) {
    throw new Error(operation.err || operation.status);
  }
  return operation.metadata;
}

export interface Channels {
  data: WebSocket;
  control: WebSocket;
}

/** Starts a terminal or a screen, and connects to its operation. */
export async function openChannels(request: ApiRequest): Promise<Channels> {
  const { data: operation } = await call<Operation>(request);
  const secrets = operation.metadata?.fds as Record<"0" | "control", string>;
  const open = (secret: string): WebSocket =>
    openSocket(path`/1.0/operations/${operation.id}/websocket?secret=${secret}`);
  return { control: open(secrets.control), data: open(secrets[0]) };
}

// Requests to `wait` would occupy the few connections that a browser opens to one server.
function nextEvent(id: string, timeoutMs: number): Promise<Operation | undefined> {
  return new Promise((resolve) => {
    const finish = (operation?: Operation): void => {
      clearTimeout(timer);
      unsubscribe();
      resolve(operation);
    };
    const timer = setTimeout(() => finish(), timeoutMs);
    const unsubscribe = events.subscribe((event) => {
      if (event.type === "operation" && event.metadata.id === id) {
        finish(event.metadata);
      }
    });
  });
}

async function poll(id: string, attempts: number = POLL_ATTEMPTS): Promise<Operation> {
  try {
    return (await read<Operation>(path`/1.0/operations/${id}`)).data;
  } catch (error) {
    if (attempts > 1 && hasStatus(error, 0, 503)) {
      return (await nextEvent(id, POLL_MS)) ?? poll(id, attempts - 1);
    }
    const text = `The operation has started, but its result is unknown: ${messageOf(error)}`;
    throw new ApiError(0, text);
  }
}
