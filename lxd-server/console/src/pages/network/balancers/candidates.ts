// The instances that can become backends.

import { addressesOf, attachmentsOf, useNetworking } from "../networking";
import { useSharingInstances } from "../sharing";

export interface Candidate {
  /** The suggested name of the backend. */
  name: string;
  network: string;
  address: string;
}

/** Returns one candidate for each address of an instance, or nothing while they are loading. */
export function useCandidates(project: string): Candidate[] | undefined {
  const { data: networking, error } = useNetworking(project, true);
  const instances = useSharingInstances(project);
  if (!networking || !instances.data) {
    // A backend can also be added by its address.
    return error || instances.error ? [] : undefined;
  }

  return instances.data.flatMap((instance) => {
    const prefix = instance.project === project ? "" : `${instance.project}.`;
    return attachmentsOf(networking, instance).flatMap(({ nic, network }) =>
      addressesOf(networking, instance, nic).map((address) => ({
        name: prefix + instance.name,
        network: network.name,
        address,
      })),
    );
  });
}

/** Returns the instances of a network, each with its first address in the family of `listen`. */
export function suitable(all: Candidate[], network: string, listen: string): Candidate[] {
  const found = all.filter(
    (one) => one.network === network && one.address.includes(":") === listen.includes(":"),
  );
  return found.filter((one) => one === found.find(({ name }) => name === one.name));
}
