import type { JSX } from "preact";
import { path, url } from "../../lib/url";
import type { Column } from "../../ui/table";
import { useChosenProject } from "../resources/scope";
import type { Child } from "./children";

export const NETWORK_COLUMN: Column<Child> = {
  title: "Network",
  text: ({ network }) => network,
  cell: ({ network }) => <NetworkLink name={network} />,
  kind: "detail",
};

/** Links to a network, which by default is one of the chosen project. */
export function NetworkLink({ name, project }: { name: string; project?: string }): JSX.Element {
  const chosen = useChosenProject();
  return <a href={url(path`/ui/networks/${name}`, { project: project ?? chosen })}>{name}</a>;
}
