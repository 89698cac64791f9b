// The dialog that creates a network.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Member } from "../../api/types";
import type { Config } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { url } from "../../lib/url";
import { Checkbox, Select, TextField } from "../../ui/fields";
import { NetworkPicker } from "../../ui/pickers";
import { keysFor, namingMembers } from "../resources/everywhere";

const TYPES = [
  { value: "bridge", label: "Bridge: a private network on all members" },
  { value: "ovn", label: "OVN: a private network behind its own router" },
  { value: "macvlan", label: "Macvlan: instances join the LAN of the hosts" },
  { value: "physical", label: "Physical: an interface of the hosts" },
];

interface Values extends Record<"name" | "type" | "ipv4" | "ipv6" | "parent" | "uplink", string> {
  hasNat: boolean;
}

export function createNetwork(project: string, hosts: Member[]): Action<Values> {
  return {
    title: "Create a network",
    verb: "Create",
    initial: { name: "", type: "bridge", ipv4: "", ipv6: "", hasNat: true, parent: "", uplink: "" },
    form: (form) => <NetworkFields {...form} />,
    steps: (values) => [creation(project, hosts, values)],
  };
}

function hasParent({ type }: Values): boolean {
  return type === "macvlan" || type === "physical";
}

function NetworkFields({ values, bind }: Form<Values>): JSX.Element {
  return (
    <>
      <TextField
        label="Name"
        required
        about={/\bname\b|already (exists|created)/i}
        {...bind("name")}
      />
      <Select label="Type" options={TYPES} {...bind("type")} />
      {hasParent(values) ? (
        <TextField
          label="Parent interface"
          required
          hint="Its name on all hosts, such as eth0."
          about={/parent/i}
          {...bind("parent")}
        />
      ) : (
        <>
          <div class="grid">
            <TextField
              label="IPv4 address"
              placeholder="Automatic"
              hint="The gateway and its subnet, such as 10.20.0.1/24, or none."
              about={/ipv4\.address/}
              {...bind("ipv4")}
            />
            <TextField
              label="IPv6 address"
              placeholder="Automatic"
              hint="Such as fd42::1/64, or none."
              about={/ipv6\.address/}
              {...bind("ipv6")}
            />
          </div>
          <Checkbox
            label="Reach the outside through NAT"
            hint="Without NAT, your routers need a route to this network."
            {...bind("hasNat")}
          />
        </>
      )}
      {values.type === "ovn" && (
        <NetworkPicker
          label="Uplink network"
          project="default"
          blank="Automatic"
          about={/uplink/i}
          {...bind("uplink")}
        />
      )}
    </>
  );
}

function sharedKeys({ type, ipv4, ipv6, hasNat, uplink }: Values): Config {
  const family = (name: string, address: string): Config => ({
    [`${name}.address`]: address,
    [`${name}.nat`]: address === "none" ? "" : String(hasNat),
  });
  return filled({
    ...family("ipv4", ipv4.trim()),
    ...family("ipv6", ipv6.trim()),
    network: type === "ovn" ? uplink : "",
  });
}

function creation(project: string, hosts: Member[], values: Values): Step {
  const { type } = values;
  const name = values.name.trim();
  const config = hasParent(values) ? { parent: values.parent.trim() } : sharedKeys(values);
  const isPerMember = hasParent(values) && hosts.length > 0;

  const command = lxc("network create", [name, ...assignments(config)], {
    type,
    "all-members": isPerMember,
    project,
  });

  // With the members, the server rejects a name that someone else has half defined. OVN has no such state.
  const keys = hasParent(values)
    ? keysFor(hosts, () => config)
    : { ...keysFor(type === "ovn" ? [] : hosts, () => ({})), config };
  const request = checked({
    method: "POST",
    url: url("/1.0/networks", { project }),
    body: { name, type, ...keys },
  });
  return { command, request: namingMembers(hosts, request) };
}
