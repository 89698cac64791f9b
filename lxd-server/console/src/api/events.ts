// The socket for events, which reconnects automatically.

import { Store } from "../lib/store";
import { openSocket, TOKEN_KEY } from "./client";
import type { Lifecycle, Operation } from "./types";

export type ApiEvent =
  | { type: "lifecycle"; metadata: Lifecycle }
  | { type: "operation"; metadata: Operation }
  // Anything may have changed without an event.
  | { type: "reset" };

const EVENTS = "/1.0/events?all-projects=true&type=lifecycle,operation";
const RETRY_MAX_MS = 15_000;

export const events = new Store<ApiEvent>({ type: "reset" });

let socket: WebSocket | undefined;
let retry: number | undefined;

/** Opens the socket, and replaces an existing one. */
export function connectEvents(delayMs = 500): void {
  const isFirst = socket === undefined;
  clearTimeout(retry);
  if (socket) {
    socket.onclose = null;
    socket.close();
  }

  const token = localStorage.getItem(TOKEN_KEY);
  let nextDelayMs: number | undefined = Math.min(2 * delayMs, RETRY_MAX_MS);
  socket = openSocket(EVENTS, token ? ["lxd", `bearer.${token}`] : []);
  socket.onopen = () => {
    nextDelayMs = undefined;
    if (!isFirst) {
      events.set({ type: "reset" });
    }
  };
  socket.onmessage = (message: MessageEvent<string>) => events.set(JSON.parse(message.data));
  socket.onclose = () => {
    retry = window.setTimeout(() => connectEvents(nextDelayMs), delayMs);
  };
}
