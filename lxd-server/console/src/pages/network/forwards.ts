// Changes of forwards, which send the connections to an address on to instances.

import type { Step } from "../../actions/action";
import { call, read } from "../../api/client";
import { modify } from "../../api/modify";
import { checked, endpoint } from "../../api/routes";
import type { Network } from "../../api/types";
import { isOn } from "../../editor/document";
import { assignments, lxc } from "../../lib/command";
import { type RouteUrl, url } from "../../lib/url";
import type { Forward, ForwardPort, Networking } from "./networking";

/** Returns the member to which a forward is bound. Floating addresses and those of OVN have none. */
export function memberOf({ config, location }: Forward): string {
  return isOn(config.floating) || location === "none" ? "" : location;
}

/** Returns whether the cluster gives the address to a member, unlike an address of a host. */
export function floats({ config, location }: Forward): boolean {
  return isOn(config.floating) || location === "";
}

export function networkOf({ networks }: Networking, forward: Forward): Network | undefined {
  return networks.find(({ name }) => name === forward.network);
}

/** Returns a floating address that does not exist yet. Those of OVN follow their gateway without a key. */
export function floatingForward({ name, type }: Network, address: string): Forward {
  return {
    network: name,
    listen_address: address.trim(),
    location: "",
    config: type === "ovn" ? {} : { floating: "true" },
    ports: [],
  };
}

export function createForward(project: string, forward: Forward): Step {
  const { network, listen_address, config, ports } = forward;
  const commands = [
    command(project, forward, "create", assignments(config)),
    ...ports.map((port) => addPort(project, forward, port).command),
  ];

  return {
    command: commands.join("\n"),
    request: checked({
      method: "POST",
      url: url(endpoint("/1.0/networks/{name}/forwards", network), {
        project,
        target: memberOf(forward),
      }),
      body: { listen_address, config, ports },
    }),
  };
}

export function deleteForward(project: string, forward: Forward): Step {
  return {
    command: command(project, forward, "delete", []),
    request: { method: "DELETE", url: forwardUrl(project, forward) },
  };
}

export function addPort(project: string, forward: Forward, port: ForwardPort): Step {
  const operands = [port.protocol, port.listen_port, port.target_address, port.target_port];
  return {
    command: command(project, forward, "port add", operands.filter(Boolean)),
    request: () =>
      modify(forwardUrl(project, forward), ({ ports }: Forward) => ({ ports: [...ports, port] })),
  };
}

/** Removes a port, or without one the target of all other ports. An empty forward of a host is deleted. */
export function removePort(project: string, forward: Forward, port?: ForwardPort): Step[] {
  const address = forwardUrl(project, forward);
  const isKept = (other: ForwardPort): boolean =>
    other.protocol !== port?.protocol || other.listen_port !== port.listen_port;
  const removal: Step = port
    ? {
        command: command(project, forward, "port remove", [port.protocol, port.listen_port]),
        request: () => modify(address, ({ ports }: Forward) => ({ ports: ports.filter(isKept) })),
      }
    : {
        command: command(project, forward, "unset", ["target_address"]),
        request: checked({
          method: "PATCH",
          url: address,
          body: { config: { target_address: "" } },
        }),
      };

  return floats(forward) || entriesOf(forward) > 1
    ? [removal]
    : [removal, { ...deleteForward(project, forward), request: () => deleteIfEmpty(address) }];
}

/** Deletes a forward, unless another client has given it a port in the meantime. Returns whether it did. */
export async function deleteIfEmpty(address: string): Promise<boolean> {
  const isEmpty = entriesOf((await read<Forward>(address)).data) === 0;
  if (isEmpty) {
    await call({ method: "DELETE", url: address });
  }
  return isEmpty;
}

function entriesOf({ ports, config }: Forward): number {
  return ports.length + (config.target_address ? 1 : 0);
}

function forwardUrl(
  project: string,
  forward: Forward,
): RouteUrl<"/1.0/networks/{name}/forwards/{address}"> {
  return url(
    endpoint("/1.0/networks/{name}/forwards/{address}", forward.network, forward.listen_address),
    {
      project,
      target: memberOf(forward),
    },
  );
}

function command(project: string, forward: Forward, verb: string, operands: string[]): string {
  return lxc(`network forward ${verb}`, [forward.network, forward.listen_address, ...operands], {
    target: memberOf(forward),
    project,
  });
}
