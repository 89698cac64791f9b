// The server's descriptions of configuration keys.

import type { Description, Metadata } from "../api/types";
import { useQuery } from "../state/query";
import { type KeyType, typeOf } from "./types";

/** A part of `/1.0/metadata/configuration`. */
export interface KeyTable {
  object: string;
  group?: string;
  only?: RegExp;
}

export interface KeyHelp {
  name: string;
  text: string;
  fallback: string;
  type: KeyType;
}

export function useMetadata(): Metadata | undefined {
  return useQuery<Metadata>("/1.0/metadata/configuration", { every: 3600 }).data;
}

export function useKeyHelp(table: KeyTable | undefined): KeyHelp[] {
  const data = useMetadata();
  if (!data || !table) {
    return [];
  }

  return Object.entries(data.configs[table.object] ?? {})
    .filter(([group]) => group === (table.group ?? group))
    .flatMap(([, { keys }]) => keys.flatMap((key) => Object.entries(key)))
    .filter(([name]) => table.only?.test(name) ?? true)
    .map(([name, key]) => describe(name, key));
}

/** Returns the help for a key, which may belong to a family such as `user.*` or `peers.*.address`. */
export function findHelp(all: KeyHelp[], key: string): KeyHelp | undefined {
  return (
    all.find(({ name }) => name === key) ??
    all.find(({ name }) => {
      const [start = "", end] = name.split("*");
      return end !== undefined && key.startsWith(start) && key.endsWith(end);
    })
  );
}

function describe(name: string, key: Description): KeyHelp {
  const type = typeOf(name, key);
  const remark = key.longdesc.startsWith("Possible values") ? "" : key.longdesc;
  const text = `${key.shortdesc.replace(/\.?$/, ".")} ${remark}`;
  return {
    name,
    type,
    text: text.replaceAll("`", ""),
    fallback: key.defaultdesc?.replaceAll("`", "") ?? "",
  };
}
