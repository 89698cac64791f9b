// Requests to the REST API, with the token of the session.

import { Store } from "../lib/store";
import { url } from "../lib/url";

export const TOKEN_KEY = "lxd.token";
const READ_TIMEOUT_MS = 60_000;

/** A failed request. The status is 0 if no response has arrived. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

declare const CHECKED: unique symbol;

/** A body that has passed `checked`. */
export interface JsonBody {
  readonly [CHECKED]: true;
}

export interface ApiRequest {
  method: "GET" | "HEAD" | "POST" | "PUT" | "PATCH" | "DELETE";
  url: string;
  /** A blob is sent as it is, and everything else as JSON. */
  body?: Blob | JsonBody;
  headers?: Record<string, string>;
  signal?: AbortSignal;
  /** Receives the number of bytes of a blob that have been sent. */
  onSent?: (bytes: number) => void;
  /** Whether to leave out the stored token, which may have expired. */
  anonymous?: boolean;
}

export interface Reply<T> {
  data: T;
  etag: string;
  /** Whether a member without a quorum has answered from its replica. */
  stale: boolean;
  isOperation: boolean;
}

/** The latest token that the server has rejected. */
export const rejectedToken = new Store("");
/** Whether the session has ended. Until the next login, requests fail without reaching the server. */
export const isSuspended = new Store(false);

export function hasStatus(error: unknown, ...statuses: number[]): boolean {
  return error instanceof ApiError && statuses.includes(error.status);
}

/** Returns whether a failed request may still have taken effect. */
export function isUnconfirmed(error: unknown): boolean {
  return hasStatus(error, 0, 503);
}

/** Sends a request, and returns the response if it reports success. */
export async function send(request: ApiRequest): Promise<Response> {
  if (isSuspended.value && !request.anonymous) {
    throw new ApiError(401, "The session has ended");
  }

  const token = request.anonymous ? null : localStorage.getItem(TOKEN_KEY);
  const headers = new Headers(request.headers);
  if (token) {
    headers.set("Authorization", `Bearer ${token}`);
  }

  const body = request.body instanceof Blob ? request.body : JSON.stringify(request.body);
  if (typeof body === "string") {
    headers.set("Content-Type", "application/json");
  }

  const { method, signal } = request;
  const sending =
    body instanceof Blob
      ? upload(request, headers, body)
      : fetch(request.url, { method, headers, body, signal, cache: "no-store" });
  const response = await sending.catch(() => {
    throw new ApiError(0, "The server does not respond");
  });
  if (response.ok) {
    return response;
  }

  if (response.status === 401 && token) {
    rejectedToken.set(token);
  }
  const failure: { error?: string } = await response.json().catch(() => ({}));
  throw new ApiError(response.status, failure.error ?? `HTTP status ${response.status}`);
}

export async function call<T>(request: ApiRequest): Promise<Reply<T>> {
  const response = await send(request);
  const envelope: { type: string; metadata: T } = await response.json();
  return {
    data: envelope.metadata,
    etag: response.headers.get("ETag") ?? "",
    stale: response.headers.get("Warning")?.startsWith("110") ?? false,
    isOperation: envelope.type === "async",
  };
}

/** Reads an object. Without a quorum, the reply has the last known state. */
export function read<T>(address: string, timeoutMs: number = READ_TIMEOUT_MS): Promise<Reply<T>> {
  return call({
    method: "GET",
    url: address,
    headers: { "Cache-Control": "max-stale" },
    signal: AbortSignal.timeout(timeoutMs),
  });
}

export function openSocket(address: string, protocols: string[] = []): WebSocket {
  const socket = new WebSocket(location.origin.replace(/^http/, "ws") + address, protocols);
  socket.binaryType = "arraybuffer";
  return socket;
}

/** Returns the URL of a list with the objects of all projects. */
export function everywhere(collection: string): string {
  return url(collection, { recursion: 1, "all-projects": true });
}

// `fetch` does not report the progress of a request.
function upload(request: ApiRequest, headers: Headers, body: Blob): Promise<Response> {
  return new Promise((resolve, reject) => {
    const transfer = new XMLHttpRequest();
    transfer.open(request.method, request.url);
    headers.forEach((value, name) => {
      transfer.setRequestHeader(name, value);
    });

    transfer.upload.onprogress = ({ loaded }) => request.onSent?.(loaded);
    transfer.onload = () => resolve(new Response(transfer.response, { status: transfer.status }));
    transfer.onerror = reject;
    transfer.onabort = reject;
    request.signal?.addEventListener("abort", () => transfer.abort());
    transfer.send(body);
  });
}
