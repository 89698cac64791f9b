// Changes of the entries of records. A record exists for as long as it has an entry.

import type { Step } from "../../../actions/action";
import { call, read } from "../../../api/client";
import { modify } from "../../../api/modify";
import { checked, endpoint } from "../../../api/routes";
import type { NetworkZoneRecord, NetworkZoneRecordEntry } from "../../../api/types";
import { type Flags, lxc } from "../../../lib/command";
import { type RouteUrl, url } from "../../../lib/url";

export type Entry = NetworkZoneRecordEntry;

export interface RecordName {
  project: string;
  zone: string;
  name: string;
}

const ROUTE = "/1.0/network-zones/{name}/records/{record}";

export function createRecord(record: RecordName, entry: Entry): Step {
  const { project, zone, name } = record;
  return {
    command: `${command(record, "create")} &&\n${addition(record, entry)}`,
    request: checked({
      method: "POST",
      url: url(endpoint("/1.0/network-zones/{name}/records", zone), { project }),
      body: { name, entries: [entry] },
    }),
  };
}

/** Adds an entry, removes one, or does both in one request. */
export function replaceEntry(record: RecordName, removed?: Entry, added?: Entry): Step {
  const commands = [
    removed && command(record, "entry remove", [removed.type, removed.value]),
    added && addition(record, added),
  ];
  const patch = ({ entries }: NetworkZoneRecord): { entries: Entry[] } => {
    const others = entries.filter((entry) => !isSame(entry, removed));
    if (removed && others.length === entries.length) {
      throw new Error("The record was changed in the meantime. Open this dialog again.");
    }
    return { entries: added ? [...others, added] : others };
  };

  return {
    command: commands.filter(Boolean).join(" &&\n"),
    request: () => modify(recordUrl(record), patch),
  };
}

/** Deletes a record with its last entry, unless another client has added one in the meantime. */
export function deleteRecord(record: RecordName, last?: Entry): Step {
  const request = async (): Promise<void> => {
    const { data } = await read<NetworkZoneRecord>(recordUrl(record));
    if (data.entries.some((entry) => !isSame(entry, last))) {
      throw new Error("The record was changed in the meantime. Open this dialog again.");
    }
    await call({ method: "DELETE", url: recordUrl(record) });
  };
  return { command: command(record, "delete"), request };
}

function isSame({ type, value }: Entry, other: Entry | undefined): boolean {
  return type === other?.type && value === other.value;
}

function addition(record: RecordName, { type, value, ttl }: Entry): string {
  return command(record, "entry add", [type, value], { ttl: ttl ? String(ttl) : "" });
}

function command(
  { project, zone, name }: RecordName,
  verb: string,
  operands: string[] = [],
  flags: Flags = {},
): string {
  return lxc(`network zone record ${verb}`, [zone, name, ...operands], { ...flags, project });
}

function recordUrl({ project, zone, name }: RecordName): RouteUrl<typeof ROUTE> {
  return url(endpoint(ROUTE, zone, name), { project });
}
