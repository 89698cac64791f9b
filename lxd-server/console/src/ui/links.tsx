import type { JSX } from "preact";
import { qualified, shortId } from "../lib/format";
import { parseAddress, path, url } from "../lib/url";
import type { InstanceName } from "../state/instances";

export function instancePage({ name, project }: InstanceName, tab = ""): string {
  return url(path`/ui/instances/${name}` + (tab && `/${tab}`), {
    project: project !== "default" && project,
  });
}

export function InstanceLink({ instance }: { instance: InstanceName }): JSX.Element {
  return <a href={instancePage(instance)}>{qualified(instance)}</a>;
}

export function MemberLink({ name }: { name: string }): JSX.Element {
  return <a href={path`/ui/cluster/${name}`}>{name}</a>;
}

/** Returns a short name for the object with a URL of the API, such as `web/snap0`. */
export function objectName(source: string): string {
  const { segments, project } = parseAddress(source);
  const parts =
    segments.at(-2) === "snapshots" ? [segments.at(-3), segments.at(-1)] : segments.slice(-1);
  const name = shortId(parts.join("/"));
  return qualified({ name: name || "server", project });
}
