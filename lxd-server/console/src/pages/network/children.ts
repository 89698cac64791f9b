// The objects that belong to one network: forwards, load balancers and peers.

import { read } from "../../api/client";
import type { Network } from "../../api/types";
import { path, url } from "../../lib/url";
import { CHANGE } from "../../state/lists";
import { mapResult, type Result, useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { useProjectNetworks } from "./shared-lists";

export interface Child {
  /** The name of the network, which the server does not send. */
  network: string;
}

export interface Collection {
  /** The segment after the name of the network. */
  segment: string;
  /** The lifecycle actions that change its objects. */
  on: RegExp;
  /** Returns whether a network can have such objects. */
  suits: (network: Network) => boolean;
}

/** Returns the objects of all networks of a project. The right to edit a network covers its objects. */
export function useChildren<T extends Child>(project: string, collection: Collection): Result<T[]> {
  const { segment, on, suits } = collection;
  const networks = useProjectNetworks(project);
  const parents = networks.data?.filter(suits).map(({ name }) => name);

  const ofNetwork = async (network: string): Promise<T[]> => {
    const address = url(path`/1.0/networks/${network}/${segment}`, { project, recursion: 1 });
    const { data } = await read<T[]>(address);
    return data.map((child) => ({ ...child, network }));
  };
  const children = useQuery<T[]>(
    parents !== undefined && url(segment, { project, networks: parents.join() }),
    {
      on,
      every: 10,
      load: async () => ({ data: (await Promise.all((parents ?? []).map(ofNetwork))).flat() }),
    },
  );

  const withRights = (child: T): T => {
    const parent = networks.data?.find(({ name }) => name === child.network);
    return { ...child, access_entitlements: can(parent, "can_edit") ? CHANGE : [] };
  };
  const error = networks.error ?? children.error;
  return mapResult({ ...children, error }, (all) => all.map(withRights));
}
