// Load balancers, and the steps that create and change them.

import type { Step } from "../../../actions/action";
import { modify } from "../../../api/modify";
import { checked, endpoint } from "../../../api/routes";
import type {
  NetworkLoadBalancer,
  NetworkLoadBalancerBackend,
  NetworkLoadBalancerPort,
} from "../../../api/types";
import { differences } from "../../../editor/document";
import { assignments, lxc } from "../../../lib/command";
import { type RouteUrl, url } from "../../../lib/url";
import type { Child } from "../children";

export type Balancer = NetworkLoadBalancer & Child;
export type Backend = NetworkLoadBalancerBackend;
export type Port = NetworkLoadBalancerPort;

/** The parts of a load balancer that decide where a connection goes. */
export type Routing = Pick<Balancer, "backends" | "ports">;

const ROUTE = "/1.0/networks/{name}/load-balancers/{address}";
const NO_ROUTING: Routing = { backends: [], ports: [] };

export function balancerUrl({ network, listen_address }: Balancer): RouteUrl<typeof ROUTE> {
  return endpoint(ROUTE, network, listen_address);
}

export function portLabel({ protocol, listen_port }: Port): string {
  return `${protocol.toUpperCase()} ${listen_port}`;
}

export function createBalancer(project: string, balancer: Balancer): Step {
  const { network, listen_address, config, backends, ports } = balancer;
  const operands = [network, listen_address, ...assignments(config)];
  const commands = [
    lxc("network load-balancer create", operands, { project }),
    ...commandsFor(project, { ...balancer, ...NO_ROUTING }, balancer),
  ];

  return {
    command: commands.join(" &&\n"),
    request: checked({
      method: "POST",
      url: url(endpoint("/1.0/networks/{name}/load-balancers", network), { project }),
      body: { listen_address, config, backends, ports },
    }),
  };
}

/** Returns the step that replaces the backends and the ports, unless they would stay the same. */
export function reroute(project: string, balancer: Balancer, routing: Routing): Step[] {
  const commands = commandsFor(project, balancer, routing);
  const patch = ({ backends, ports }: Routing): Routing => {
    if (!isSame([backends, ports], [balancer.backends, balancer.ports])) {
      throw new Error("The load balancer was changed in the meantime. Open this dialog again.");
    }
    return routing;
  };

  const request = (): Promise<void> => modify(url(balancerUrl(balancer), { project }), patch);
  return commands.length > 0 ? [{ command: commands.join(" &&\n"), request }] : [];
}

/** Adds, replaces or removes a port. */
export function withPort({ backends, ports }: Routing, former?: Port, port?: Port): Routing {
  return { backends, ports: replaced(ports, former, port) };
}

/**
 * Adds, replaces or removes a backend, which then receives the connections of the ports `served`.
 *
 * A port that loses its last backend is removed, because the server rejects it.
 */
export function withBackend(
  { backends, ports }: Routing,
  former: Backend | undefined,
  backend?: Backend,
  served: Port[] = [],
): Routing {
  const assign = (port: Port): Port => {
    const name = served.includes(port) ? backend?.name : undefined;
    const formerName = port.target_backend.find((one) => one === former?.name);
    return { ...port, target_backend: replaced(port.target_backend, formerName, name) };
  };

  return {
    backends: replaced(backends, former, backend),
    ports: ports.map(assign).filter((port) => port.target_backend.length > 0),
  };
}

/** Returns commands in an order in which no port names a missing backend. */
function commandsFor(project: string, former: Balancer, next: Routing): string[] {
  const command = (verb: string, operands: string[]): string =>
    lxc(`network load-balancer ${verb}`, [former.network, former.listen_address, ...operands], {
      project,
    });

  const removed = missingIn(next.backends, former.backends);
  const kept = former.ports.filter(
    (port) =>
      next.ports.some((other) => isSame(port, other)) &&
      !removed.some(({ name }) => port.target_backend.includes(name)),
  );

  return [
    ...missingIn(kept, former.ports).map(({ protocol, listen_port }) =>
      command("port remove", [protocol, listen_port]),
    ),
    ...removed.map(({ name }) => command("backend remove", [name])),
    ...missingIn(former.backends, next.backends).map(({ name, target_address, target_port }) =>
      command("backend add", [name, target_address, target_port].filter(Boolean)),
    ),
    ...missingIn(kept, next.ports).map(({ protocol, listen_port, target_backend }) =>
      command("port add", [protocol, listen_port, target_backend.join()]),
    ),
  ];
}

/** Puts `item` in the place of `former`, or else at the end. */
function replaced<T>(list: T[], former: T | undefined, item: T | undefined): T[] {
  const added = item === undefined ? [] : [item];
  return former === undefined
    ? [...list, ...added]
    : list.flatMap((one) => (one === former ? added : [one]));
}

/** Returns the items that a list lacks. */
function missingIn<T>(list: T[], items: T[]): T[] {
  return items.filter((item) => !list.some((other) => isSame(item, other)));
}

function isSame(one: unknown, other: unknown): boolean {
  return differences(one, other).length === 0;
}
