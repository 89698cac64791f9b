// The backends of a load balancer, with the results of their checks.

import type { JSX } from "preact";
import type { Action, Form } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import type { NetworkLoadBalancerState } from "../../../api/types";
import { isOn } from "../../../editor/document";
import { url } from "../../../lib/url";
import { isClustered } from "../../../state/lists";
import { isCurrent, type Result, useQuery } from "../../../state/query";
import { can } from "../../../state/rights";
import { Choices, Select, TextField } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { Badge, Empty, Notice } from "../../../ui/status";
import { Table } from "../../../ui/table";
import type { CardsProps } from "../../resources/kind";
import { cleanList, readable } from "../lists";
import {
  type Backend,
  type Balancer,
  balancerUrl,
  type Port,
  portLabel,
  type Routing,
  reroute,
  withBackend,
} from "./balancer";
import { type Candidate, suitable, useCandidates } from "./candidates";
import { TargetPortField } from "./fields";

interface Values {
  name: string;
  address: string;
  port: string;
  /** The labels of the public ports whose connections it receives. */
  served: string[];
}

export function BackendsCard(props: CardsProps<Balancer>): JSX.Element {
  const { item, project } = props;
  const mayEdit = can(item, "can_edit");
  const state = useQuery<NetworkLoadBalancerState>(
    isOn(item.config.healthcheck) &&
      url(`${balancerUrl(item)}/state`, { project, target: isClustered() && item.location }),
    { on: /^network-load-balancer-/, every: 5 },
  );

  const buttons = (backend: Backend): JSX.Element => (
    <>
      <ActionButton label="Change" action={edit(props, backend)} />
      <ActionButton action={remove(props, backend)} />
    </>
  );

  return (
    <Card
      title="Backends"
      actions={mayEdit && <ActionButton label="Add backend" action={edit(props)} />}
    >
      <Table
        label="Backends"
        rows={item.backends}
        rowKey={({ name }) => name}
        sortBy="Name"
        empty={
          <Empty icon="instance" title="No backends">
            A backend is an instance that receives a share of the connections.
          </Empty>
        }
        columns={[
          { title: "Name", text: ({ name }) => name },
          { title: "Address", text: (backend) => backend.target_address, kind: "detail" },
          {
            title: "Port",
            text: (backend) => readable(backend.target_port) || "Same as the public port",
            kind: "detail",
          },
          { title: "Status", cell: (backend) => statusOf(item, backend, state) },
          mayEdit && { title: "Actions", cell: buttons, kind: "actions" },
        ]}
      />
    </Card>
  );
}

function statusOf(
  balancer: Balancer,
  backend: Backend,
  state: Result<NetworkLoadBalancerState>,
): JSX.Element {
  if (portsOf(balancer, backend).length === 0) {
    return <Badge tone="warning">Used by no port</Badge>;
  }
  if (isOn(balancer.config.healthcheck) && !isCurrent(state)) {
    return <Badge tone="neutral">Unknown</Badge>;
  }

  const checked = state.data?.backend_health[backend.name]?.ports ?? [];
  const failing = checked.filter(({ status }) => status !== "online").map(({ port }) => port);
  if (failing.length > 0) {
    return <Badge tone="bad">Fails on port {failing.join(", ")}</Badge>;
  }

  // The server also calls a backend online before its first check.
  return checked.length > 0 ? (
    <Badge tone="good">In service</Badge>
  ) : (
    <Badge tone="neutral">Not checked</Badge>
  );
}

function portsOf({ ports }: Balancer, { name }: Backend): Port[] {
  return ports.filter((port) => port.target_backend.includes(name));
}

function edit(props: CardsProps<Balancer>, former?: Backend): Action<Values> {
  const { item, project } = props;
  const routingOf = ({ name, address, port, served }: Values): Routing => {
    const backend = {
      name: name.trim(),
      description: former?.description ?? "",
      target_address: address.trim(),
      target_port: cleanList(port),
    };
    const ports = item.ports.filter((one) => served.includes(portLabel(one)));
    return withBackend(item, former, backend, ports);
  };

  return {
    title: former ? `Change the backend ${former.name}` : `Add a backend to ${item.listen_address}`,
    verb: former ? "Save" : "Add",
    initial: {
      name: former?.name ?? "",
      address: former?.target_address ?? "",
      port: (former ?? item.backends[0])?.target_port ?? "",
      served: (former ? portsOf(item, former) : item.ports).map(portLabel),
    },
    form: (form) => (
      <>
        <BackendFields {...props} {...form} />
        <LostPorts balancer={item} routing={routingOf(form.values)} />
      </>
    ),
    steps: (values) =>
      values.name.trim() && values.address.trim() ? reroute(project, item, routingOf(values)) : [],
  };
}

function BackendFields(props: CardsProps<Balancer> & Form<Values>): JSX.Element {
  const { item, project, values, bind } = props;
  const candidates = suitable(useCandidates(project) ?? [], item.network, item.listen_address);
  const choose = (candidate: Candidate | undefined): void => {
    bind("name").onChange(candidate?.name ?? "");
    bind("address").onChange(candidate?.address ?? "");
  };

  return (
    <>
      <Select
        label="Instance"
        blank="Another address"
        options={candidates.map(({ name }) => name)}
        value={candidates.find(({ address }) => address === values.address)?.name ?? ""}
        onChange={(chosen) => choose(candidates.find(({ name }) => name === chosen))}
      />
      <div class="grid thirds">
        <TextField label="Name" required about={/\bname\b/i} {...bind("name")} />
        <TextField label="Address" required about={/target address/i} {...bind("address")} />
        <TargetPortField {...bind("port")} />
      </div>
      {item.ports.length > 0 && (
        <Choices label="Public ports" options={item.ports.map(portLabel)} {...bind("served")} />
      )}
    </>
  );
}

function remove({ item, project }: CardsProps<Balancer>, backend: Backend): Action {
  const routing = withBackend(item, backend);
  return {
    title: `Remove the backend ${backend.name}`,
    verb: "Remove",
    description: "It receives no new connections. Its instance keeps running.",
    initial: {},
    form: () => <LostPorts balancer={item} routing={routing} />,
    steps: () => reroute(project, item, routing),
  };
}

interface LostPortsProps {
  balancer: Balancer;
  routing: Routing;
}

function LostPorts({ balancer, routing }: LostPortsProps): JSX.Element | null {
  const kept = routing.ports.map(portLabel);
  const lost = balancer.ports.map(portLabel).filter((label) => !kept.includes(label));
  return lost.length > 0 ? (
    <Notice tone="warning">
      This also removes the ports that have no other backend: {lost.join("; ")}.
    </Notice>
  ) : null;
}
