import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Member, Network } from "../../api/types";
import { StandardForm } from "../../editor/form";
import { assignments, filled, lxc } from "../../lib/command";
import { path, url } from "../../lib/url";
import { useHosts, useNetworks } from "../../state/lists";
import { Select, TextField } from "../../ui/fields";
import { Status } from "../../ui/status";
import { createEverywhere } from "./everywhere";
import { type Kind, USED_BY } from "./kind";

export const networks: Kind<Network> = {
  section: "networks",
  title: "Networks",
  noun: "network",
  icon: "network",
  feature: "features.networks",
  summary: "Managed networks connect instances.",
  advice: "A bridge gives instances addresses, names and access to the outside.",
  useList: useNetworks,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/networks/${name}`,
  command: ({ name }) => ({ noun: "network", operands: [name] }),
  columns: [
    { title: "Status", cell: ({ status }) => <Status status={status} /> },
    { title: "Type", text: ({ type }) => type },
    { title: "IPv4", text: ({ config }) => config["ipv4.address"] ?? "", kind: "detail" },
    { title: "IPv6", text: ({ config }) => config["ipv6.address"] ?? "", kind: "detail" },
    USED_BY,
  ],
  fields: ["description", "config"],
  form: (props, { type }) => <StandardForm {...props} table={{ object: `network-${type}` }} />,
  hasMemberKeys: ({ type }) => type !== "ovn",
  loss: "Its forwards and load balancers are deleted with it.",
  createEntitlement: "can_create_networks",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Create network" action={create(project, useHosts())} />
  ),
};

function hasParent(type: string): boolean {
  return type === "macvlan" || type === "physical";
}

function create(
  project: string,
  hosts: Member[],
): Action<Record<"name" | "type" | "ipv4" | "ipv6" | "parent" | "uplink", string>> {
  return {
    title: "Create a network",
    verb: "Create",
    initial: { name: "", type: "bridge", ipv4: "", ipv6: "", parent: "", uplink: "" },
    form: ({ values, bind }) => (
      <div class="grid">
        <TextField label="Name" required {...bind("name")} />
        <Select label="Type" options={["bridge", "ovn", "macvlan", "physical"]} {...bind("type")} />
        {hasParent(values.type) ? (
          <TextField label="Parent interface" required {...bind("parent")} />
        ) : (
          <>
            <TextField
              label="IPv4 address"
              placeholder="Automatic"
              hint="Such as 10.20.0.1/24, or none."
              {...bind("ipv4")}
            />
            <TextField
              label="IPv6 address"
              placeholder="Automatic"
              hint="Such as fd42::1/64, or none."
              {...bind("ipv6")}
            />
          </>
        )}
        {values.type === "ovn" && (
          <TextField label="Uplink network" placeholder="Automatic" {...bind("uplink")} />
        )}
      </div>
    ),
    steps: ({ name, type, ipv4, ipv6, parent, uplink }) => {
      const shared = filled({
        "ipv4.address": ipv4,
        "ipv6.address": ipv6,
        network: type === "ovn" ? uplink : "",
      });
      return createEverywhere(
        type === "ovn" ? [] : hosts,
        hasParent(type) ? { shared: {}, perMember: { parent } } : { shared, perMember: {} },
        (config, target) => ({
          command: lxc("network create", [name, ...assignments(config)], { type, target, project }),
          request: {
            method: "POST",
            url: url("/1.0/networks", { project, target }),
            body: { name, type, config },
          },
        }),
      );
    },
  };
}
