// The list of peerings, and the page of one side of a peering.

import type { JSX } from "preact";
import type { Action, Step } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { StandardForm } from "../../../editor/form";
import { qualified } from "../../../lib/format";
import { path, url } from "../../../lib/url";
import { useProject } from "../../../state/lists";
import { can } from "../../../state/rights";
import { Code } from "../../../ui/code";
import { Card } from "../../../ui/layout";
import { Badge, Notice } from "../../../ui/status";
import { type CardsProps, type Kind, USED_BY } from "../../resources/kind";
import { useOwner } from "../../resources/scope";
import { NETWORK_TABS } from "../../tabs";
import { NETWORK_COLUMN } from "../network-link";
import { useProjectNetworks } from "../shared-lists";
import { CreatePeeringButton } from "./create";
import { canPeer, createPeer, type Peer, targetOf, usePeers } from "./peer";

export const peerings: Kind<Peer> = {
  section: "peerings",
  title: "Peerings",
  noun: "peer",
  icon: "link",
  tabs: NETWORK_TABS,
  feature: "features.networks",
  summary: "A peering routes between two OVN networks, without their uplink and without NAT.",
  advice: "A peering consists of two peers, one in each network.",
  useList: usePeers,
  name: ({ name }) => name,
  id: ({ network, name }) => [network, name],
  fullName: ({ network, name }) => `${network}/${name}`,
  url: ({ network, name }) => path`/1.0/networks/${network}/peers/${name}`,
  command: ({ network, name }) => ({ noun: "network peer", operands: [network, name] }),
  columns: [
    NETWORK_COLUMN,
    { title: "Other network", text: (peer) => qualified(targetOf(peer)) },
    {
      title: "Status",
      cell: (peer) =>
        isConnected(peer) ? (
          <Badge tone="good">Connected</Badge>
        ) : (
          <Badge tone="warning">Pending</Badge>
        ),
    },
    USED_BY,
  ],
  Prerequisite: NeedsOvn,
  Cards: (props) => (isConnected(props.item) ? null : <OtherSide {...props} />),
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "network-peer" }} />,
  loss: "The two networks no longer reach each other directly. A peer of the other network stays, and is pending.",
  Create: CreatePeeringButton,
};

function isConnected({ status }: Peer): boolean {
  return status === "Created";
}

function NeedsOvn({ project }: { project: string }): JSX.Element | null {
  const networks = useProjectNetworks(project).data;
  return networks && !networks.some(canPeer) ? (
    <Notice tone="neutral">
      Only OVN networks can be peers, and you have none in this project. An administrator has to{" "}
      <a href="/documentation/ovn.html#set-up-ovn" target="_blank" rel="noopener">
        set up OVN
      </a>{" "}
      once. Then create a network of the type OVN under{" "}
      <a href={url("/ui/networks", { project })}>Networks</a>.
    </Notice>
  ) : null;
}

/** Creates the missing peer, or shows its command if the caller may not edit the other network. */
function OtherSide({ item, project }: CardsProps<Peer>): JSX.Element {
  const own = { name: item.network, project: useOwner(project, peerings.feature) };
  const target = targetOf(item);
  const isVisible = useProject(target.project) !== undefined;
  const networks = useProjectNetworks(isVisible ? target.project : project).data;
  const other = networks?.find((one) => isVisible && one.name === target.name && canPeer(one));

  const step = createPeer(target, own);
  const mayComplete = other !== undefined && can(other, "can_edit");

  return (
    <Card
      title="Other side"
      actions={mayComplete && <ActionButton label="Complete peering" action={complete(step)} />}
    >
      <p class="muted">
        No traffic passes until {qualified(target)} has a peer for {qualified(own)}.
        {!mayComplete && " If that OVN network exists, its team can run this command:"}
      </p>
      {!mayComplete && <Code text={step.command} />}
    </Card>
  );
}

function complete(step: Step): Action {
  return {
    title: "Complete the peering",
    verb: "Connect",
    description: "The instances of the two networks then reach each other directly.",
    initial: {},
    steps: () => [step],
  };
}
