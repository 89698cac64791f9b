// The networks whose instances a zone lists.

import type { JSX } from "preact";
import type { Action, Step } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { checked, endpoint } from "../../../api/routes";
import type { Network, NetworkZone } from "../../../api/types";
import type { Config } from "../../../editor/document";
import { assignments, lxc } from "../../../lib/command";
import { parseAddress, url } from "../../../lib/url";
import { can } from "../../../state/rights";
import { Select } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { Empty, Notice } from "../../../ui/status";
import { Table } from "../../../ui/table";
import type { CardsProps } from "../../resources/kind";
import { useOwner } from "../../resources/scope";
import { NetworkLink } from "../network-link";
import { isRouted } from "../networking";
import { useProjectNetworks } from "../shared-lists";

const FORWARD = "dns.zone.forward";
const REVERSE_IPV4 = "dns.zone.reverse.ipv4";
const REVERSE_IPV6 = "dns.zone.reverse.ipv6";

interface User {
  name: string;
  project: string;
}

export function NetworksCard({ item, project }: CardsProps<NetworkZone>): JSX.Element {
  const zone = item.name;
  const owner = useOwner(project, "features.networks");
  const editable =
    useProjectNetworks(project).data?.filter((one) => isRouted(one) && can(one, "can_edit")) ?? [];
  const others = editable.filter(({ config }) => config[keyFor(zone)] !== zone);

  // The page of a network in another project has its keys.
  const button = (user: User): JSX.Element | undefined => {
    const network = editable.find(({ name }) => user.project === owner && name === user.name);
    return network && <ActionButton action={remove(owner, zone, network)} />;
  };

  return (
    <Card
      title="Networks"
      actions={
        others.length > 0 && <ActionButton label="Add network" action={add(owner, zone, others)} />
      }
    >
      <Table
        label="Networks"
        rows={item.used_by.map(userOf)}
        rowKey={(user) => `${user.project}/${user.name}`}
        sortBy="Network"
        empty={
          <Empty icon="network" title="No networks">
            The zone has no names of instances until a network uses it.
          </Empty>
        }
        columns={[
          { title: "Network", text: ({ name }) => name, cell: (user) => <NetworkLink {...user} /> },
          { title: "Project", text: (user) => user.project },
          editable.length > 0 && { title: "Actions", cell: button, kind: "actions" },
        ]}
      />
    </Card>
  );
}

/** Returns the key in which a network names a zone. */
export function keyFor(zone: string): string {
  if (/(^|\.)in-addr\.arpa$/i.test(zone)) {
    return REVERSE_IPV4;
  }
  return /(^|\.)ip6\.arpa$/i.test(zone) ? REVERSE_IPV6 : FORWARD;
}

function userOf(address: string): User {
  const { segments, project } = parseAddress(address);
  return { name: segments[1] ?? "", project };
}

function add(project: string, zone: string, networks: Network[]): Action<{ network: string }> {
  const key = keyFor(zone);
  return {
    title: `Add a network to ${zone}`,
    verb: "Add",
    description: `The zone then has the ${key === FORWARD ? "names" : "addresses"} of its instances.`,
    initial: { network: "" },
    form: ({ values, bind }) => {
      const former = networks.find(({ name }) => name === values.network)?.config[key];
      return (
        <>
          <Select label="Network" options={networks.map(({ name }) => name)} {...bind("network")} />
          {former && <Notice tone="warning">The network then leaves the zone {former}.</Notice>}
        </>
      );
    },
    steps: ({ network }) => [setKeys({ name: network, project }, { [key]: zone })],
  };
}

function remove(project: string, zone: string, { name, config }: Network): Action {
  const keys = [FORWARD, REVERSE_IPV4, REVERSE_IPV6].filter((key) => config[key] === zone);
  return {
    title: `Remove ${name} from ${zone}`,
    verb: "Remove",
    description: "The zone no longer has the records of its instances.",
    initial: {},
    steps: () => [setKeys({ name, project }, Object.fromEntries(keys.map((key) => [key, ""])))],
  };
}

function setKeys({ name, project }: User, config: Config): Step {
  return {
    command: lxc("network set", [name, ...assignments(config)], { project }),
    request: checked({
      method: "PATCH",
      url: url(endpoint("/1.0/networks/{name}", name), { project }),
      body: { config },
    }),
  };
}
