// The ports of a load balancer.

import type { JSX } from "preact";
import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { can } from "../../../state/rights";
import { Choices } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { Empty } from "../../../ui/status";
import { Table } from "../../../ui/table";
import type { CardsProps } from "../../resources/kind";
import { cleanList } from "../lists";
import { type Balancer, type Port, portLabel, reroute, withPort } from "./balancer";
import { type Listening, ListeningFields } from "./fields";

interface Values extends Listening {
  backends: string[];
}

export function PortsCard(props: CardsProps<Balancer>): JSX.Element {
  const { ports, backends } = props.item;
  const mayEdit = can(props.item, "can_edit");
  const buttons = (port: Port): JSX.Element => (
    <>
      <ActionButton label="Change" action={edit(props, port)} />
      <ActionButton action={remove(props, port)} />
    </>
  );

  return (
    <Card
      title="Ports"
      actions={
        mayEdit && backends.length > 0 && <ActionButton label="Add port" action={edit(props)} />
      }
    >
      <Table
        label="Ports"
        rows={ports}
        rowKey={portLabel}
        empty={
          <Empty icon="network" title="No ports">
            The address accepts no connections until it has a backend and a port.
          </Empty>
        }
        columns={[
          { title: "Port", text: portLabel },
          { title: "Backends", text: (port) => port.target_backend.join(", ") },
          mayEdit && { title: "Actions", cell: buttons, kind: "actions" },
        ]}
      />
    </Card>
  );
}

function edit({ item, project }: CardsProps<Balancer>, former?: Port): Action<Values> {
  const names = item.backends.map(({ name }) => name);
  const portOf = ({ protocol, ports, backends }: Values): Port => ({
    description: former?.description ?? "",
    protocol,
    listen_port: cleanList(ports),
    target_backend: backends,
  });

  return {
    title: former ? `Change ${portLabel(former)}` : `Add a port to ${item.listen_address}`,
    verb: former ? "Save" : "Add",
    initial: {
      protocol: former?.protocol ?? "tcp",
      ports: former?.listen_port ?? "",
      backends: former?.target_backend ?? names,
    },
    form: (form) => (
      <>
        <ListeningFields {...form} />
        <Choices
          label="Backends"
          hint="Choose at least one."
          options={names}
          {...form.bind("backends")}
        />
      </>
    ),
    steps: (values) =>
      values.backends.length > 0 && values.ports.trim()
        ? reroute(project, item, withPort(item, former, portOf(values)))
        : [],
  };
}

function remove({ item, project }: CardsProps<Balancer>, port: Port): Action {
  return {
    title: `Remove ${portLabel(port)}`,
    verb: "Remove",
    description: `${item.listen_address} no longer accepts connections there.`,
    initial: {},
    steps: () => reroute(project, item, withPort(item, port)),
  };
}
