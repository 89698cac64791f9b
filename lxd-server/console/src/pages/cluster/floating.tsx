// The floating addresses at which the API and the console answer.

import type { JSX } from "preact";
import { type Action, runStep, type Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { read } from "../../api/client";
import { checked, endpoint } from "../../api/routes";
import type { LoginLink, Member, Network } from "../../api/types";
import { type Config, isOn } from "../../editor/document";
import { assignments, lxc } from "../../lib/command";
import { date } from "../../lib/format";
import { path } from "../../lib/url";
import { useMembers } from "../../state/lists";
import { type Result, useQuery } from "../../state/query";
import { canAdminister } from "../../state/rights";
import { Select, TextField } from "../../ui/fields";
import { Card } from "../../ui/layout";
import { Loaded } from "../../ui/status";
import { deleteIfEmpty } from "../network/forwards";

const API_KEY = "floating.api";

/** A forward, as far as it matters here. */
interface Forward {
  listen_address: string;
  config: Config;
  ports: unknown[];
  location: string;
}

interface FloatingAddress extends Forward {
  network: string;
}

interface Inventory {
  bridges: string[];
  addresses: FloatingAddress[];
}

export function FloatingAddresses(): JSX.Element {
  const member = useMembers().data?.[0];
  const result = useQuery("floating addresses", { on: /^network-/, load: readInventory });
  const bridges = result.data?.bridges ?? [];

  const list = ({ addresses }: Inventory): JSX.Element =>
    addresses.length === 0 ? (
      <p class="muted">
        At the address of a member, the console fails with that member. A floating address moves to
        another member, and you stay logged in.
        {bridges.length === 0 && " It needs a network of the type bridge."}
      </p>
    ) : (
      <ul class="list">
        {addresses.map((one) => member && <Item key={one.listen_address} {...{ one, member }} />)}
      </ul>
    );

  return (
    <Card
      title="Floating address of the console"
      actions={
        canAdminister() &&
        member &&
        bridges.length > 0 && (
          <ActionButton label="Add floating address" action={addAddress(bridges, member)} />
        )
      }
    >
      <Loaded result={result}>{list}</Loaded>
    </Card>
  );
}

function Item({ one, member }: { one: FloatingAddress; member: Member }): JSX.Element {
  const origin = originOf(one.listen_address, member);
  const isInUse = origin === location.origin;

  return (
    <li class="row between">
      <div>
        <a href={`${origin}/ui/`}>{origin}</a>
        <small>
          {one.location ? `Now on ${one.location}` : "No member has it at the moment"}
          {isInUse && ". You are using this address."}
        </small>
      </div>
      {canAdminister() && (
        <div class="row">
          {!isInUse && <ActionButton label="Log in there" action={logInAt(origin)} />}
          <ActionButton look="danger" action={removeAddress(one)} />
        </div>
      )}
    </li>
  );
}

async function readInventory(): Promise<Result<Inventory>> {
  const networks = (await read<Network[]>("/1.0/networks?recursion=1")).data;
  const bridges = networks
    .filter((one) => one.managed && one.type === "bridge")
    .map((one) => one.name);

  const addresses: FloatingAddress[] = [];
  for (const network of bridges) {
    const { data } = await read<Forward[]>(path`/1.0/networks/${network}/forwards?recursion=1`);
    const serving = data.filter(({ config }) => isOn(config[API_KEY]));
    addresses.push(...serving.map((forward) => ({ ...forward, network })));
  }
  return { data: { bridges, addresses } };
}

/** Returns the origin of the console at an address, which has the port of the members. */
function originOf(address: string, member: Member): string {
  const host = address.includes(":") ? `[${address}]` : address;
  return new URL(`https://${host}:${new URL(member.url).port}`).origin;
}

function addAddress(
  bridges: string[],
  member: Member,
): Action<Record<"address" | "network", string>> {
  const config = { floating: "true", [API_KEY]: "true" };
  return {
    title: "Add a floating address",
    verb: "Add",
    description:
      "One member at a time answers at this address. If it fails, another one takes over.",
    initial: { address: "", network: bridges[0] ?? "" },
    form: ({ bind }) => (
      <>
        <TextField
          label="IP address"
          required
          hint={`An unused address in the same LAN as ${new URL(member.url).hostname}, which no DHCP server assigns.`}
          about={/address/i}
          {...bind("address")}
        />
        {bridges.length > 1 && (
          <Select
            label="Network"
            options={bridges}
            hint="The address can also publish ports of the instances in this network."
            {...bind("network")}
          />
        )}
      </>
    ),
    steps: ({ address, network }) => [
      {
        command: lxc("network forward create", [network, address.trim(), ...assignments(config)]),
        request: checked({
          method: "POST",
          url: endpoint("/1.0/networks/{name}/forwards", network),
          body: { listen_address: address.trim(), config },
        }),
      },
    ],
  };
}

function removeAddress({
  network,
  listen_address: address,
  config,
  ports,
}: FloatingAddress): Action {
  const url = endpoint("/1.0/networks/{name}/forwards/{address}", network, address);
  const isShared = ports.length > 0 || Boolean(config.target_address);
  const unset: Step = {
    command: lxc("network forward unset", [network, address, API_KEY]),
    request: checked({ method: "PATCH", url, body: { config: { [API_KEY]: "" } } }),
  };
  const deletion: Step = {
    command: lxc("network forward delete", [network, address]),
    request: async () => {
      if (!(await deleteIfEmpty(url))) {
        await runStep(unset.request, () => undefined);
      }
    },
  };

  return {
    title: `Remove the console from ${address}`,
    verb: "Remove",
    description: `Browsers and clients that use this address lose their connection.${isShared ? " Its published ports remain." : ""}`,
    initial: {},
    steps: () => [isShared ? unset : deletion],
  };
}

function logInAt(origin: string): Action<object, LoginLink> {
  return {
    title: `Log in at ${origin}`,
    verb: "Create link",
    description:
      "A browser keeps a login for one address only. This link logs you in at the other.",
    initial: {},
    steps: () => [
      {
        command: lxc("webui"),
        request: checked({ method: "POST", url: "/1.0/auth/login-links", body: {} }),
      },
    ],
    result: ({ secret, expires_at }) => (
      <p>
        <a href={`${origin}/ui/#login=${secret}`}>Open the console at {origin}</a>, and bookmark it.
        The link works once, until {date(expires_at)}.
      </p>
    ),
  };
}
