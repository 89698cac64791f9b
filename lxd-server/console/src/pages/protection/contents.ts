// Reads of the files in a backup.

import { type ApiRequest, call, type Reply, send } from "../../api/client";
import { bodyOf } from "../../api/download";
import type { Report } from "../../api/operations";
import { checked } from "../../api/routes";
import type { File } from "../../api/types";
import { partsOf, pathOf } from "../instances/files/paths";
import { type StoredBackup, selector, targetUrl } from "./actions";

/** An entry of the archive of a folder. */
export interface Packed {
  /** The path in the backup. */
  path: string;
  /** The contents of a file, or the target of a link. */
  data: Blob;
}

export function baseName(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}

export function parentOf(path: string): string {
  return pathOf(partsOf(path).slice(0, -1));
}

export function modeOf({ mode }: Pick<File, "mode">): string {
  return mode.toString(8).padStart(4, "0");
}

export function listFiles(
  backup: StoredBackup,
  path: string,
  { recursive }: { recursive: boolean } = { recursive: false },
): Promise<Reply<File[]>> {
  const body = { source: selector(backup), path, recursive };
  return call(checked({ method: "POST", url: targetUrl(backup, "files"), body }));
}

export function downloadRequest(backup: StoredBackup, { path }: File): ApiRequest {
  return checked({
    method: "POST",
    url: targetUrl(backup, "download"),
    body: { source: selector(backup), path },
  });
}

/** Downloads a whole folder, and then returns its entries. Each folder precedes its contents. */
export async function unpack(
  backup: StoredBackup,
  folder: File,
  report: Report,
): Promise<AsyncIterable<Packed>> {
  const { createTarDecoder } = await import("modern-tar");
  const response = await send(downloadRequest(backup, folder));
  const depth = partsOf(decodeURIComponent(response.headers.get("X-LXD-prefix") ?? "")).length;
  const archive = await bodyOf(response, report);
  const entries = archive
    .stream()
    .pipeThrough(createTarDecoder({ strict: true }))
    .getReader();

  async function* read(): AsyncIterable<Packed> {
    for (let next = await entries.read(); !next.done; next = await entries.read()) {
      const { header, body } = next.value;
      const contents = await new Response(body).blob();
      yield {
        path: pathOf([...partsOf(folder.path), ...partsOf(header.name).slice(depth)]),
        data: header.type === "symlink" ? new Blob([header.linkname ?? ""]) : contents,
      };
    }
  }
  return read();
}
