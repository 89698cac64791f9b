// The list of DNS zones, and the page of one.

import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { checked } from "../../../api/routes";
import type { NetworkZone } from "../../../api/types";
import type { Config } from "../../../editor/document";
import { StandardForm } from "../../../editor/form";
import { assignments, filled, lxc } from "../../../lib/command";
import { path, url } from "../../../lib/url";
import { useList } from "../../../state/lists";
import { TextField } from "../../../ui/fields";
import { type Kind, USED_BY } from "../../resources/kind";
import { NETWORK_TABS } from "../../tabs";
import { cleanList, readable } from "../lists";
import { NetworksCard } from "./networks";
import { RecordsCard } from "./records";
import { ServersCard, secondariesOf } from "./servers";

type Values = Record<"name" | "nameservers" | "secondaries", string>;

export const zones: Kind<NetworkZone> = {
  section: "zones",
  title: "DNS zones",
  noun: "DNS zone",
  icon: "network",
  tabs: NETWORK_TABS,
  feature: "features.networks.zones",
  summary: "The DNS servers of your organisation copy the names of instances as zones.",
  advice: "A zone has the names of the instances in its networks, and your own records.",
  useList: (project) => useList("/1.0/network-zones", /^network-/, project),
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/network-zones/${name}`,
  command: ({ name }) => ({ noun: "network zone", operands: [name] }),
  columns: [
    { title: "Name servers", text: ({ config }) => readable(config["dns.nameservers"] ?? "") },
    { title: "Copied by", text: (zone) => secondariesOf(zone).join(", "), kind: "detail" },
    USED_BY,
  ],
  Cards: (props) => (
    <>
      <RecordsCard {...props} />
      <NetworksCard {...props} />
      <ServersCard {...props} />
    </>
  ),
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "network-zone" }} />,
  loss: "Its records are deleted with it.",
  createEntitlement: "can_create_network_zones",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Create zone" action={create(project)} />
  ),
};

function create(project: string): Action<Values> {
  return {
    title: "Create a DNS zone",
    verb: "Create",
    initial: { name: "", nameservers: "", secondaries: "" },
    next: ({ name }) => url(path`/ui/zones/${domainOf(name)}`, { project }),
    form: ({ bind }) => (
      <>
        <TextField
          label="Name"
          required
          hint="A domain such as lxd.example.net, or 0.158.10.in-addr.arpa for reverse lookups."
          about={/^(?!.*(dns\.nameservers|peers\.)).*(name|domain|already exists)/is}
          {...bind("name")}
        />
        <div class="grid">
          <TextField
            label="Name servers"
            hint="The names of your DNS servers, such as ns1.example.net."
            about={/dns\.nameservers/}
            {...bind("nameservers")}
          />
          <TextField
            label="Their addresses"
            hint="Only these addresses may copy the zone."
            about={/peers\./}
            {...bind("secondaries")}
          />
        </div>
      </>
    ),
    steps: (values) => {
      const name = domainOf(values.name);
      const config = configOf(values);
      return [
        {
          command: lxc("network zone create", [name, ...assignments(config)], { project }),
          request: checked({
            method: "POST",
            url: url("/1.0/network-zones", { project }),
            body: { name, config },
          }),
        },
      ];
    },
  };
}

/** Removes the final dot, which zone files have. */
function domainOf(typed: string): string {
  return typed.trim().replace(/\.$/, "");
}

function configOf({ nameservers, secondaries }: Values): Config {
  const peers = cleanList(secondaries)
    .split(",")
    .map((address, index) => [`peers.ns${index + 1}.address`, address]);
  return filled({
    "dns.nameservers": cleanList(nameservers).split(",").map(domainOf).join(),
    ...Object.fromEntries(peers),
  });
}
