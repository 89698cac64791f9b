// The names, the addresses and the upload of custom volumes.

import type { Step } from "../../actions/action";
import { endpoint } from "../../api/routes";
import type { Volume } from "../../api/types";
import { lxc } from "../../lib/command";
import { type Upload, uploadRequest } from "../../lib/upload";
import { path, type RouteUrl, subpath, url } from "../../lib/url";
import { CHANGE, isClustered } from "../../state/lists";
import { mapResult, type Result, useQuery } from "../../state/query";
import { withRights } from "../../state/rights";

const VOLUME = "/1.0/storage-pools/{name}/volumes/{type}/{volume}";

export interface VolumePlace {
  name: string;
  pool: string;
  /** The member, which is empty on a standalone server. */
  target: string;
  project: string;
}

export function useVolumes(project: string): Result<Volume[]> {
  const list = url("/1.0/storage-volumes/custom", { recursion: 1, project });
  const result = useQuery<Volume[]>(withRights(list, [...CHANGE, "can_manage_snapshots"]), {
    on: /^storage-volume-/,
  });
  return mapResult(result, (all) => all.filter(({ name }) => !name.includes("/")));
}

export function memberOf({ location }: Volume): string {
  return isClustered() ? location : "";
}

export function fullName(volume: Volume): string {
  return [`${volume.pool}/${volume.name}`, memberOf(volume)].filter(Boolean).join(" on ");
}

export function volumeUrl<P extends string = "">(
  { pool, name, target, project }: VolumePlace,
  part?: P,
): RouteUrl<`${typeof VOLUME}${NoInfer<P>}`> {
  return url(subpath(endpoint(VOLUME, pool, "custom", name), part), { target, project });
}

export function uploadVolume(upload: Upload, { name, pool, target, project }: VolumePlace): Step {
  const address = url(path`/1.0/storage-pools/${pool}/volumes/custom`, { project, target });
  return {
    command: lxc("storage volume import", [pool, upload.file.name, name], { target, project }),
    request: uploadRequest(address, upload, { "X-LXD-name": name }),
  };
}
