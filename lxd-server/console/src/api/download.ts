// Files that the browser receives from the server.

import { bytes } from "../lib/format";
import { type ApiRequest, read, send } from "./client";
import type { Report } from "./operations";
import type { Operation } from "./types";

const SAVE_TIME_MS = 60_000;

/** Returns the complete body of a response. */
export async function receive(request: ApiRequest, report: Report): Promise<Blob> {
  return bodyOf(await send(request), report);
}

/** Like `receive`, for a response whose headers are needed too. */
export async function bodyOf(response: Response, report: Report): Promise<Blob> {
  let received = 0;
  const counter = new TransformStream<Uint8Array, Uint8Array>({
    transform: (chunk, output) => {
      received += chunk.length;
      report(`${bytes(received)} received`);
      output.enqueue(chunk);
    },
  });

  // With this type, the browser never renders the file of an instance.
  const headers = { "Content-Type": "application/octet-stream" };
  try {
    return await new Response(response.body?.pipeThrough(counter), { headers }).blob();
  } catch {
    const reason = await reasonOf(response);
    throw new Error(`The download ended after ${bytes(received)}: ${reason}`);
  }
}

/** Saves the body of a response as a file, unless it is incomplete. */
export async function saveAs(name: string, request: ApiRequest, report: Report): Promise<void> {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await receive(request, report));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), SAVE_TIME_MS);
}

/** Returns the description of a dialog that saves a file. */
export function downloadAdvice(name: string): string {
  return `The browser saves ${name} when all data has arrived. For several gigabytes, use the command.`;
}

// The response of an export names the operation that writes it.
async function reasonOf(response: Response): Promise<string> {
  const operation = response.headers.get("Location");
  const reply = operation ? await read<Operation>(operation).catch(() => undefined) : undefined;
  return reply?.data.err || "The connection was lost, or the browser has no space left";
}
