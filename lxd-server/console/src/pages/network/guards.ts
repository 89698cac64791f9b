// The objects to which rule sets apply: networks, and single NICs of OVN networks.

import { modify } from "../../api/modify";
import { endpoint } from "../../api/routes";
import type { Network } from "../../api/types";
import type { Config } from "../../editor/document";
import { assignments, lxc } from "../../lib/command";
import { qualified } from "../../lib/format";
import { url } from "../../lib/url";
import { can } from "../../state/rights";
import { type Change, changeDevice } from "../instances/resources/change";
import type { Attachment } from "./networking";
import type { Direction } from "./rules";

const SETS = "security.acls";
const INGRESS = "security.acls.default.ingress.action";
const EGRESS = "security.acls.default.egress.action";
const VERDICTS: Config = { allow: "allowed", reject: "rejected", drop: "dropped" };

/** The actions for the traffic that no rule matches. */
export type Unmatched = Record<Direction, string>;

/** A change of keys, which derives them from the present ones. */
export type Edit = (config: Config) => Config;

/** The firewall settings of a network or a NIC. */
export interface Filter {
  /** The name in sentences, such as `web/eth0`. */
  name: string;
  network: Network;
  /** The keys of the network, or the options of the NIC. */
  config: Config;
}

export interface Guard extends Filter {
  label: string;
  /** The NICs of OVN networks that the caller can see. */
  nics: Attachment[];
  mayEdit: boolean;
  /** Returns the step that carries out an edit. */
  set: (change: Edit) => Change;
}

export function networkGuard(network: Network, project: string, nics: Attachment[]): Guard {
  const { name, config } = network;
  const address = url(endpoint("/1.0/networks/{name}", name), { project });

  return {
    label: `Network ${name}`,
    name,
    network,
    config,
    nics,
    mayEdit: can(network, "can_edit"),
    set: (change) => ({
      command: lxc("network set", [name, ...assignments(change(config))], { project }),
      request: () => modify(address, (present: Network) => ({ config: change(present.config) })),
    }),
  };
}

/** Returns the narrowest guard of a NIC. On a bridge, that is the whole network. */
export function guardOf(attachment: Attachment, project: string, nics: Attachment[]): Guard {
  const { instance, nic, network } = attachment;
  if (network.type !== "ovn") {
    return networkGuard(network, project, nics);
  }

  return {
    label: `Instance ${qualified(instance)}, ${nic.name}`,
    name: nameOf(attachment),
    network,
    config: nic.options,
    nics,
    mayEdit: can(instance, "can_edit"),
    set: (change) => changeDevice(instance, nic, change),
  };
}

function nameOf({ instance, nic }: Attachment): string {
  return `${qualified(instance)}/${nic.name}`;
}

export function isNetwork({ name, network }: Filter): boolean {
  return name === network.name;
}

/** Returns a guard as it would be after an edit. */
export function after(guard: Guard, edit: Edit): Guard {
  const config = { ...guard.config, ...edit(guard.config) };
  const network = isNetwork(guard) ? { ...guard.network, config } : guard.network;
  return { ...guard, config, network };
}

/** Returns the NICs of a guard's network, with the keys that the guard has for itself. */
export function nicsOf({ name, network, config, nics }: Guard): Filter[] {
  return nics
    .filter((one) => one.network.name === network.name)
    .map((one) => ({ name: nameOf(one), network, config: one.nic.options }))
    .map((nic) => (nic.name === name ? { ...nic, config } : nic));
}

/** Returns the names of the rule sets that the keys of a network or a NIC list. */
export function listedSets(config: Config): string[] {
  return (config[SETS] ?? "").split(/[\s,]+/).filter(Boolean);
}

/** Returns the names of the rule sets that apply, which for a NIC include those of its network. */
export function ruleSetsOf({ config, network }: Filter): string[] {
  return [...new Set([...listedSets(network.config), ...listedSets(config)])];
}

export function unmatchedOf(guard: Filter): Unmatched {
  const actionOf = (key: string): string =>
    ruleSetsOf(guard).length === 0
      ? "allow"
      : guard.config[key] || guard.network.config[key] || "reject";
  return { ingress: actionOf(INGRESS), egress: actionOf(EGRESS) };
}

export function describeUnmatched({ ingress, egress }: Unmatched): string {
  return ingress === egress
    ? `Traffic that no rule matches is ${VERDICTS[ingress]}.`
    : `If no rule matches, incoming traffic is ${VERDICTS[ingress]} and outgoing traffic is ${VERDICTS[egress]}.`;
}

export function describeScope({ network }: Guard): string {
  return network.type === "ovn"
    ? `Rules also filter the traffic between the instances of ${network.name}.`
    : `Rules that drop or reject also apply between the instances of ${network.name}.`;
}

/** Applies a rule set, and sets the actions for the remaining traffic. */
export function apply(name: string, { ingress, egress }: Unmatched): Edit {
  return (config) => ({
    [SETS]: [...new Set([...listedSets(config), name])].join(),
    [INGRESS]: ingress,
    [EGRESS]: egress,
  });
}

/** Applies a rule set, and allows the remaining traffic if nothing filters it now. */
export function applyOnlyRules(guard: Guard, name: string): Edit {
  return (config): Config => {
    const keys = { [SETS]: [...new Set([...listedSets(config), name])].join() };
    const isFirst = ruleSetsOf({ ...guard, config }).length === 0;

    // With its first rule set, the server would begin to reject everything else.
    return isFirst ? { ...keys, [INGRESS]: "allow", [EGRESS]: "allow" } : keys;
  };
}

/** Stops applying a rule set. The actions for the remaining traffic leave when nothing can use them. */
export function withdraw(guard: Guard, name: string, { ingress, egress }: Unmatched): Edit {
  // The NICs of an OVN network use its actions, and the rule sets of the network use those of a NIC.
  const areActionsUsed = isNetwork(guard)
    ? guard.network.type === "ovn"
    : listedSets(guard.network.config).length > 0;

  return (config): Config => {
    const others = listedSets(config).filter((other) => other !== name);
    if (others.length > 0) {
      return { [SETS]: others.join(), [INGRESS]: ingress, [EGRESS]: egress };
    }
    return areActionsUsed ? { [SETS]: "" } : { [SETS]: "", [INGRESS]: "", [EGRESS]: "" };
  };
}
