// The custom records of a zone, with one row for each entry.

import type { JSX } from "preact";
import type { Action, Form } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import type { NetworkZone, NetworkZoneRecord } from "../../../api/types";
import { path, url } from "../../../lib/url";
import { useQuery } from "../../../state/query";
import { can } from "../../../state/rights";
import { NumberField, Select, TextField } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { Empty, Loaded } from "../../../ui/status";
import { Table } from "../../../ui/table";
import type { CardsProps } from "../../resources/kind";
import { createRecord, deleteRecord, type Entry, replaceEntry } from "./record-steps";

const DEFAULT_TTL = 300;

/** An example of a value for each common type. */
const EXAMPLES: Record<string, string> = {
  A: "192.0.2.25",
  AAAA: "2001:db8::25",
  CNAME: "web.example.net.",
  MX: "10 mail.example.net.",
  TXT: '"v=spf1 mx -all"',
  SRV: "10 5 5060 sip.example.net.",
  PTR: "web.example.net.",
  NS: "ns1.example.net.",
  CAA: '0 issue "ca.example.net"',
};

interface Scope {
  project: string;
  zone: string;
}

interface Row {
  record: NetworkZoneRecord;
  /** The entry, unless the record has none. */
  entry?: Entry;
}

type Values = Record<"name" | "type" | "value" | "ttl", string>;

export function RecordsCard({ item, project }: CardsProps<NetworkZone>): JSX.Element {
  const scope = { project, zone: item.name };
  const mayEdit = can(item, "can_edit");
  const result = useQuery<NetworkZoneRecord[]>(
    url(path`/1.0/network-zones/${item.name}/records`, { project, recursion: 1 }),
    { on: /^network-zone-record-/ },
  );

  const buttons = (row: Row): JSX.Element => (
    <>
      <ActionButton label="Change" action={change(scope, row)} />
      <ActionButton action={remove(scope, row)} />
    </>
  );

  return (
    <Card
      title="Records"
      actions={
        mayEdit &&
        result.data && <ActionButton label="Add record" action={add(scope, result.data)} />
      }
    >
      <Loaded result={result}>
        {(records) => (
          <Table
            label="Records"
            rows={records.flatMap(rowsOf)}
            rowKey={({ record, entry }) => [record.name, entry?.type, entry?.value].join(" ")}
            sortBy="Name"
            empty={
              <Empty icon="file" title="No custom records">
                The instances of the zone's networks get their records automatically.
              </Empty>
            }
            columns={[
              { title: "Name", text: ({ record }) => record.name },
              { title: "Type", text: ({ entry }) => entry?.type ?? "" },
              { title: "Value", text: ({ entry }) => entry?.value ?? "" },
              {
                title: "Time to live",
                text: ({ entry }) => (entry ? `${entry.ttl || DEFAULT_TTL} s` : ""),
                kind: "detail",
              },
              mayEdit && { title: "Actions", cell: buttons, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function rowsOf(record: NetworkZoneRecord): Row[] {
  const rows = record.entries.map((entry) => ({ record, entry }));
  return rows.length > 0 ? rows : [{ record }];
}

function add(scope: Scope, records: NetworkZoneRecord[]): Action<Values> {
  return {
    title: `Add a record to ${scope.zone}`,
    verb: "Add",
    initial: { name: "", type: "A", value: "", ttl: "" },
    form: (form) => (
      <>
        <TextField
          label="Name"
          required
          hint={`Without the zone, such as mail for mail.${scope.zone}. Enter @ for the zone itself.`}
          about={/name of a zone record|already exists/i}
          {...form.bind("name")}
        />
        <EntryFields {...form} />
      </>
    ),
    steps: (values) => {
      const name = values.name.trim();
      const existing = records.find((one) => one.name.toLowerCase() === name.toLowerCase());
      return [
        existing
          ? replaceEntry({ ...scope, name: existing.name }, undefined, entryOf(values))
          : createRecord({ ...scope, name }, entryOf(values)),
      ];
    },
  };
}

function change(scope: Scope, { record: { name }, entry }: Row): Action<Values> {
  const ttl = entry?.ttl ? String(entry.ttl) : "";
  return {
    title: `Change the record ${name}`,
    verb: "Save",
    initial: { name, type: entry?.type ?? "A", value: entry?.value ?? "", ttl },
    form: (form) => <EntryFields {...form} />,
    steps: (values) => [replaceEntry({ ...scope, name }, entry, entryOf(values))],
  };
}

function remove(scope: Scope, { record: { name, entries }, entry }: Row): Action {
  const record = { ...scope, name };
  return {
    title: `Remove the record ${[name, entry?.type, entry?.value].join(" ").trim()}`,
    verb: "Remove",
    description: "Your DNS servers answer with it until they have copied the zone again.",
    initial: {},
    steps: () => [entries.length > 1 ? replaceEntry(record, entry) : deleteRecord(record, entry)],
  };
}

function EntryFields({ values, bind }: Form<Values>): JSX.Element {
  const example = EXAMPLES[values.type];
  return (
    <>
      <div class="grid">
        <Select
          label="Type"
          options={[...new Set([...Object.keys(EXAMPLES), values.type])]}
          {...bind("type")}
        />
        <NumberField
          label="Time to live"
          placeholder={String(DEFAULT_TTL)}
          hint="In seconds."
          max={2 ** 31 - 1}
          {...bind("ttl")}
        />
      </div>
      <TextField
        label="Value"
        required
        hint={example && `As in a zone file, such as ${example}`}
        about={/record entry|Duplicate record/i}
        {...bind("value")}
      />
    </>
  );
}

function entryOf({ type, value, ttl }: Values): Entry {
  return { type, value: value.trim(), ttl: Number(ttl) };
}
