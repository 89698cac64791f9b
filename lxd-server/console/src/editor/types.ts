// The types of configuration keys, and the errors of the server that name a key.

import type { Description } from "../api/types";
import { parseSize } from "../lib/size";

/** The keys that hold a number of bytes. The metadata calls their type `string`. */
const SIZE =
  /^((volume\.|lvm\.stripes\.)?size|size\.state|limits\.(memory|disk|download|upload|hugepages\.\w+)|.*\.(bandwidth|bwlimit))$/;

export type KeyType =
  { control: "text" | "number" | "size" } | { control: "choice"; choices: string[] };

export const TEXT: KeyType = { control: "text" };

export function typeOf(key: string, { type, longdesc }: Description): KeyType {
  const words = /^Possible values are `(.*)`\.$/.exec(longdesc)?.[1];
  if (words !== undefined) {
    return { control: "choice", choices: words.split("`, `").filter(Boolean) };
  }
  if (type === "bool") {
    return { control: "choice", choices: ["true", "false"] };
  }
  if (type === "integer") {
    return { control: "number" };
  }
  return SIZE.test(key) ? { control: "size" } : TEXT;
}

/** Returns whether the control of a type can show a value unchanged, which a number cannot for `5m`. */
export function canShow({ control }: KeyType, value: string): boolean {
  switch (control) {
    case "number":
      return /^(-?\d+)?$/.test(value);
    case "size":
      return /^(\d+%)?$/.test(value) || parseSize(value) !== undefined;
    default:
      return true;
  }
}

/** Returns a pattern for the errors that name a key of an object, or of one of its devices. */
export function errorsAbout(key: string, device?: string, value = ""): RegExp {
  const name = literal(key);
  const owner = device === undefined ? '^(?!.*failed for ")' : errorsOfDevice(device).source;

  // A key without a dot, such as `size`, is also a word of sentences.
  const mention = key.includes(".") ? `(?<![\\w.-])${name}(?!\\.?[\\w-])` : `"${name}"`;
  // Other errors only name the value, as in `storage pool "fast"`.
  const noun = literal(key.split(".").at(-1) ?? key);
  const quotation = `\\b${noun}(?: path)? "${literal(value)}"`;
  return new RegExp(`${owner}.*(?<!did you mean "?)(?:${mention}|${quotation})`, "s");
}

/** Returns a pattern for the errors that name a device. */
export function errorsOfDevice(device: string): RegExp {
  return new RegExp(`(?:[Dd]evice|failed for) "${literal(device)}"`);
}

function literal(text: string): string {
  return text.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
}
