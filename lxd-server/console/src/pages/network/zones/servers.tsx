// The addresses at which DNS servers copy a zone.

import type { JSX } from "preact";
import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { checked } from "../../../api/routes";
import type { NetworkZone, Server } from "../../../api/types";
import { assignments, lxc } from "../../../lib/command";
import { url } from "../../../lib/url";
import { isClustered, useHosts } from "../../../state/lists";
import { type Result, useQuery } from "../../../state/query";
import { can } from "../../../state/rights";
import { caller } from "../../../state/session";
import { TextField } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { Notice } from "../../../ui/status";
import { Table } from "../../../ui/table";
import type { CardsProps } from "../../resources/kind";

const ADDRESS = "core.dns_address";

/** A member, or with an empty name a standalone server. */
interface Host {
  member: string;
}

/** Returns the addresses of the DNS servers that may copy a zone. */
export function secondariesOf({ config }: NetworkZone): string[] {
  return Object.entries(config)
    .filter(([key]) => /^peers\..+\.address$/.test(key))
    .map(([, address]) => address);
}

export function ServersCard({ item }: CardsProps<NetworkZone>): JSX.Element {
  const { server } = caller();
  const members = useHosts().map(({ server_name }) => server_name);
  const hosts = (isClustered() ? members : [""]).map((member) => ({ member }));

  return (
    <Card title="Zone transfers">
      <p class="muted">
        Configure your DNS servers as secondary servers, with the DNS addresses of the hosts as
        their primaries. These addresses serve all zones, and answer no other questions.
      </p>
      {secondariesOf(item).length === 0 && (
        <Notice tone="warning">
          No DNS server may copy this zone yet. Add a key such as <code>peers.ns1.address</code>{" "}
          with its address.
        </Notice>
      )}
      {server.config && (
        <Table
          label="DNS addresses"
          rows={hosts}
          rowKey={({ member }) => member}
          columns={[
            { title: "Host", text: ({ member }) => member || server.environment.server_name },
            { title: "DNS address", cell: (host) => <Address {...host} /> },
            can(server, "can_edit") && {
              title: "Actions",
              cell: (host) => <ChangeButton {...host} />,
              kind: "actions",
            },
          ]}
        />
      )}
    </Card>
  );
}

function useServer({ member }: Host): Result<Server> {
  return useQuery(url("/1.0", { target: member }), { on: /^config-updated$/ });
}

function addressOf({ config }: Server): string {
  return String(config?.[ADDRESS] ?? "");
}

function Address(host: Host): JSX.Element {
  const { data, error } = useServer(host);
  if (error) {
    return <span class="muted">Unknown, because the host does not respond</span>;
  }
  return <>{data ? addressOf(data) || "Serves no zones" : "Loading…"}</>;
}

function ChangeButton(host: Host): JSX.Element | null {
  const { data, error } = useServer(host);
  return data && !error ? (
    <ActionButton label="Change" action={change(host, addressOf(data))} />
  ) : null;
}

function change({ member: target }: Host, former: string): Action<{ address: string }> {
  return {
    title: `Change the DNS address of ${target || "the server"}`,
    verb: "Save",
    initial: { address: former },
    form: ({ bind }) => (
      <TextField
        label="DNS address"
        placeholder="None"
        hint="An address of this host with a port, such as 192.0.2.10:53."
        about={/address|bind|listen/i}
        {...bind("address")}
      />
    ),
    steps: ({ address }) => {
      const config = { [ADDRESS]: address.trim() };
      return [
        {
          command: lxc("config set", assignments(config), { target }),
          request: checked({ method: "PATCH", url: url("/1.0", { target }), body: { config } }),
        },
      ];
    },
  };
}
