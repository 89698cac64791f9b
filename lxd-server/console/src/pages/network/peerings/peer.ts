// Peers, each of which is one side of a peering.

import type { Step } from "../../../actions/action";
import { checked, endpoint } from "../../../api/routes";
import type { Network, NetworkPeer } from "../../../api/types";
import { lxc } from "../../../lib/command";
import { url } from "../../../lib/url";
import type { Result } from "../../../state/query";
import { type Child, useChildren } from "../children";
import { isRouted } from "../networking";

export type Peer = NetworkPeer & Child;

/** A network, with the project that owns it. */
export interface Side {
  name: string;
  project: string;
}

export function canPeer(network: Network): boolean {
  return network.type === "ovn" && isRouted(network);
}

export function usePeers(project: string): Result<Peer[]> {
  return useChildren(project, { segment: "peers", on: /^network-peer-/, suits: canPeer });
}

export function targetOf({ target_network, target_project }: Peer): Side {
  return { name: target_network, project: target_project };
}

/** Returns the usual name of a peer. Such a name only has letters, digits and hyphens. */
export function nameFor({ name }: Side): string {
  return `to-${name.replace(/[^a-z\d]+/gi, "-")}`.replace(/-+$/, "");
}

export function createPeer(own: Side, target: Side, name: string = nameFor(target)): Step {
  const { project } = own;
  const operand = target.project === project ? target.name : `${target.project}/${target.name}`;
  return {
    command: lxc("network peer create", [own.name, name, operand], { project }),
    request: checked({
      method: "POST",
      url: url(endpoint("/1.0/networks/{name}/peers", own.name), { project }),
      body: { name, target_network: target.name, target_project: target.project },
    }),
  };
}
