// The dialog that connects two OVN networks.
//
// A peer has no effect until the other network has one too, so an interruption leaves the networks as they were.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import type { Network } from "../../../api/types";
import { can } from "../../../state/rights";
import { Select, TextField } from "../../../ui/fields";
import { Notice } from "../../../ui/status";
import { useChosenProject } from "../../resources/scope";
import { useProjectNetworks } from "../shared-lists";
import { canPeer, createPeer, nameFor, type Peer, type Side, usePeers } from "./peer";

interface Context {
  /** The owner of the networks. */
  project: string;
  networks: Network[];
  peers: Peer[];
}

interface Values {
  network: string;
  /** A network of the same project, or nothing for one of another project. */
  neighbour: string;
  otherProject: string;
  otherNetwork: string;
  name: string;
}

export function CreatePeeringButton({ project }: { project: string }): JSX.Element | null {
  const chosen = useChosenProject();
  const networks = useProjectNetworks(chosen).data?.filter(canPeer);
  const peers = usePeers(chosen).data;
  if (!peers || !networks?.some((one) => can(one, "can_edit"))) {
    return null;
  }

  const action = create({ project, networks, peers });
  return <ActionButton look="primary" label="Create peering" action={action} />;
}

function create(context: Context): Action<Values> {
  const [network = ""] = editable(context);
  const neighbour = context.networks.find(({ name }) => name !== network)?.name ?? "";

  return {
    title: "Create a peering",
    verb: "Create",
    description:
      "The networks need different subnets. Each can attract traffic of the other, so their teams must trust each other.",
    initial: { network, neighbour, otherProject: "", otherNetwork: "", name: "" },
    form: (form) => <PeeringFields {...context} {...form} />,
    steps: (values) => steps(context, values),
  };
}

function PeeringFields(props: Context & Form<Values>): JSX.Element {
  const { project, networks, values, bind } = props;
  const own = { name: values.network, project };
  const target = chosenTarget(props, values);
  const isTaken = hasPeer(props, own, target) && steps(props, values).length === 0;
  const error = isTaken ? `${own.name} already has a peer for this network.` : undefined;

  return (
    <>
      <div class="grid">
        <Select label="Network" options={editable(props)} {...bind("network")} />
        <Select
          label="Connect to"
          blank="A network of another project"
          options={networks.map(({ name }) => name).filter((name) => name !== own.name)}
          error={error}
          about={/overlap|own peer|that target network/}
          {...bind("neighbour")}
        />
      </div>
      {!values.neighbour && (
        <div class="grid">
          <TextField
            label="Other project"
            required
            about={/target project/}
            {...bind("otherProject")}
          />
          <TextField
            label="Other network"
            required
            about={/Invalid target network/}
            {...bind("otherNetwork")}
          />
        </div>
      )}
      <TextField
        label="Name"
        placeholder={target.name && nameFor(target)}
        hint="Firewall rules can refer to the other network by this name."
        about={/^(?!.*target).*\bname\b/is}
        {...bind("name")}
      />
      {!editable(props).includes(values.neighbour) && (
        <Notice tone="neutral">
          The peering stays pending until the other network has a peer for {own.name}. Its page then
          shows the command for that.
        </Notice>
      )}
    </>
  );
}

/** Returns a step for each side that the caller may edit, and that has no peer yet. */
function steps(context: Context, values: Values): Step[] {
  const own = { name: values.network, project: context.project };
  const target = chosenTarget(context, values);
  if (!target.name || !target.project || (target.name === own.name && values.neighbour)) {
    return [];
  }

  const needsReturn =
    editable(context).includes(values.neighbour) && !hasPeer(context, target, own);
  const first = {
    ...createPeer(own, target, values.name.trim() || nameFor(target)),
    locksForm: true,
  };
  const second = {
    ...createPeer(target, own),
    advice: "The peering stays pending, without effect, until you complete or delete it.",
  };
  return [...(hasPeer(context, own, target) ? [] : [first]), ...(needsReturn ? [second] : [])];
}

function editable({ networks }: Context): string[] {
  return networks.filter((one) => can(one, "can_edit")).map(({ name }) => name);
}

function chosenTarget({ project }: Context, values: Values): Side {
  return values.neighbour
    ? { name: values.neighbour, project }
    : { name: values.otherNetwork.trim(), project: values.otherProject.trim() };
}

function hasPeer({ peers }: Context, own: Side, target: Side): boolean {
  return peers.some(
    ({ network, target_network, target_project }) =>
      network === own.name && target_network === target.name && target_project === target.project,
  );
}
