// Firewall rules, and their values in a form.

import type { NetworkAclRule } from "generated/routes";
import type { Config } from "../../editor/document";
import { filled } from "../../lib/command";
import { cleanList, isNearlyAll, otherPorts, portsProblem, readable } from "./lists";

/** The direction of traffic, as seen from the instances. */
export type Direction = "ingress" | "egress";

/** The fields of a rule that are not empty, such as `action` and `destination_port`. */
export type Rule = NetworkAclRule;

/** A network ACL. */
export interface RuleSet extends Record<Direction, Rule[]> {
  name: string;
  description: string;
  used_by: string[];
}

export interface DirectedRule {
  direction: Direction;
  rule: Rule;
}

export interface ListedRule extends DirectedRule {
  set: RuleSet;
}

export interface RuleValues {
  direction: Direction;
  action: string;
  protocol: string;
  ports: string;
  /** Whether the rule matches all ports except `ports`. */
  isInverted: boolean;
  /** The addresses of the other end of a connection. */
  remote: string;
  /** The addresses of the instances. */
  local: string;
  description: string;
  state: string;
}

export const DIRECTIONS: Record<Direction, string> = { ingress: "Incoming", egress: "Outgoing" };

/** The actions in the order in which they take effect. */
export const ACTIONS: Config = { drop: "Drop", reject: "Reject", allow: "Allow" };

export const PROTOCOLS: Config = { tcp: "TCP", udp: "UDP", icmp4: "ICMP (ping)", icmp6: "ICMPv6" };

export const NEW_RULE: RuleValues = {
  direction: "ingress",
  action: "allow",
  protocol: "tcp",
  ports: "",
  isInverted: false,
  remote: "",
  local: "",
  description: "",
  state: "enabled",
};

export function hasPorts(protocol: string): boolean {
  return protocol === "tcp" || protocol === "udp";
}

export function rulesOf(set: RuleSet): ListedRule[] {
  const directions: Direction[] = ["ingress", "egress"];
  return directions.flatMap((direction) =>
    set[direction].map((rule) => ({ set, direction, rule })),
  );
}

export function toValues({ direction, rule }: DirectedRule): RuleValues {
  const {
    action = "",
    protocol = "",
    destination_port: ports = "",
    description = "",
    state = "",
  } = rule;
  const { source = "", destination = "" } = rule;
  const isInverted = isNearlyAll(ports);

  return {
    direction,
    action,
    protocol,
    ports: readable(isInverted ? otherPorts(ports) : ports),
    isInverted,
    remote: readable(direction === "ingress" ? source : destination),
    local: readable(direction === "ingress" ? destination : source),
    description,
    state,
  };
}

/** Returns a rule. The fields that the form lacks are kept from `former` while they suit the protocol. */
export function toRule(values: RuleValues, former: Rule = {}): Rule {
  const { direction, action, protocol, state } = values;
  const [source, destination] =
    direction === "ingress" ? [values.remote, values.local] : [values.local, values.remote];
  const ports = hasPorts(protocol) ? cleanList(values.ports) : "";
  const isInverted = values.isInverted && ports !== "" && !portsProblem(ports);
  const keepsIcmp = protocol === former.protocol;

  return filled({
    action,
    protocol,
    source: cleanList(source),
    destination: cleanList(destination),
    source_port: (hasPorts(protocol) && former.source_port) || "",
    destination_port: isInverted ? otherPorts(ports) : ports,
    icmp_type: (keepsIcmp && former.icmp_type) || "",
    icmp_code: (keepsIcmp && former.icmp_code) || "",
    description: values.description.trim(),
    state,
  });
}

export function describeTraffic({ direction, rule }: DirectedRule): string {
  const { protocol, ports, isInverted } = toValues({ direction, rule });
  const parts = [
    PROTOCOLS[protocol] ?? "All traffic",
    ports && `${isInverted ? "except " : ""}${ports}`,
    rule.source_port && `from port ${readable(rule.source_port)}`,
    rule.icmp_type && `type ${rule.icmp_type}`,
    rule.icmp_code && `code ${rule.icmp_code}`,
  ];
  return parts.filter(Boolean).join(" ");
}

/** Returns whether a rule can match an instance. Only lists of other single addresses cannot. */
export function concerns({ direction, rule }: DirectedRule, addresses: string[]): boolean {
  const local = direction === "ingress" ? rule.destination : rule.source;
  return (
    !local ||
    addresses.length === 0 ||
    local.split(",").some((item) => /[/-]/.test(item) || addresses.includes(item.toLowerCase()))
  );
}
