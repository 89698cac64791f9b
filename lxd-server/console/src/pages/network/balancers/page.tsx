// The list of load balancers, and the page of one.

import type { JSX } from "preact";
import { isOn } from "../../../editor/document";
import { StandardForm } from "../../../editor/form";
import { url } from "../../../lib/url";
import { Badge, Notice } from "../../../ui/status";
import type { Kind } from "../../resources/kind";
import { NETWORK_TABS } from "../../tabs";
import { useChildren } from "../children";
import { NETWORK_COLUMN } from "../network-link";
import { isRouted } from "../networking";
import { useProjectNetworks } from "../shared-lists";
import { BackendsCard } from "./backends";
import { type Balancer, balancerUrl, portLabel } from "./balancer";
import { CreateBalancerButton } from "./create";
import { PortsCard } from "./ports";

const COLLECTION = { segment: "load-balancers", on: /^network-load-balancer-/, suits: isRouted };

export const balancers: Kind<Balancer> = {
  section: "load-balancers",
  title: "Load balancers",
  noun: "load balancer",
  icon: "network",
  tabs: NETWORK_TABS,
  feature: "features.networks",
  summary: "A load balancer distributes the connections to one address over several instances.",
  advice: "With a load balancer, a service stays reachable while one of its instances is down.",
  useList: (project) => useChildren(project, COLLECTION),
  name: (balancer) => balancer.listen_address,
  id: ({ network, listen_address }) => [network, listen_address],
  url: balancerUrl,
  command: ({ network, listen_address }) => ({
    noun: "network load-balancer",
    operands: [network, listen_address],
  }),
  columns: [
    NETWORK_COLUMN,
    { title: "Ports", text: ({ ports }) => ports.map(portLabel).join("; ") },
    {
      title: "Backends",
      text: ({ backends }) => backends.map(({ name }) => name).join(", "),
      kind: "detail",
    },
    { title: "Floating", cell: holderOf, kind: "detail" },
  ],
  Prerequisite: NeedsNetwork,
  Cards: (props) => (
    <>
      <BackendsCard {...props} />
      <PortsCard {...props} />
    </>
  ),
  fields: ["description", "config", "backends", "ports"],
  form: (props) => <StandardForm {...props} table={{ object: "network-load-balancer" }} />,
  loss: "Its address no longer accepts connections. The instances keep running.",
  Create: CreateBalancerButton,
};

function holderOf({ config, location }: Balancer): JSX.Element | string {
  if (!isOn(config.floating)) {
    return "No";
  }
  return location ? `Now on ${location}` : <Badge tone="bad">On no member</Badge>;
}

function NeedsNetwork({ project }: { project: string }): JSX.Element | null {
  const networks = useProjectNetworks(project).data;
  return networks && !networks.some(isRouted) ? (
    <Notice tone="neutral">
      A load balancer needs a bridge or an OVN network, and you have none in this project. Create
      one under <a href={url("/ui/networks", { project })}>Networks</a>, or ask an administrator.
    </Notice>
  ) : null;
}
