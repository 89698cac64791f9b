const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** A time in RFC 3339, or such as `2027/01/04 08:00 UTC` or `2027-01-04 08:00:00.1 +0000 UTC`. */
const TIME =
  /(?<![^\s(])(\d{4}[-/]\d\d[-/]\d\d)[T ](\d\d:\d\d(?::\d\d)?)(?:\.\d+)?(?:Z|([+-]\d\d:\d\d)|(?: \+0000)? UTC)/g;
const DAY = /(?<=\bexpire[sd] on )\d{4}-\d\d-\d\d\b/g;

/** The text of a missing value. */
export const NONE = "–";

export function bytes(size: number): string {
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), UNITS.length - 1);
  return `${Number((size / 1024 ** power).toFixed(1))} ${UNITS[power]}`;
}

export function duration(seconds: number): string {
  if (seconds < 120) {
    return `${Math.max(0, Math.floor(seconds))} s`;
  }
  if (seconds < 2 * 3600) {
    return `${Math.floor(seconds / 60)} min`;
  }
  if (seconds < 48 * 3600) {
    return `${Math.floor(seconds / 3600)} h`;
  }
  return `${Math.floor(seconds / 86400)} days`;
}

/** Formats a timestamp in local time. The API's zero time means never. */
export function date(timestamp: string | null | undefined): string {
  const time = Date.parse(timestamp ?? "");
  return time > 0
    ? new Date(time).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" })
    : NONE;
}

/** Rewrites the times in a text of the server like all others. Quoted names stay as they are. */
export function withDates(text: string): string {
  return text
    .replace(TIME, (whole, day: string, time: string, offset: string = "Z") => {
      const shown = date(`${day.replaceAll("/", "-")}T${time}${offset}`);
      return shown === NONE ? whole : shown;
    })
    .replace(DAY, (day) =>
      new Date(day).toLocaleDateString(undefined, { dateStyle: "medium", timeZone: "UTC" }),
    );
}

export function count(amount: number, noun: string): string {
  return `${amount.toLocaleString("en")} ${noun}${amount === 1 ? "" : "s"}`;
}

/** Turns a name such as `instance-failed-over` into words. */
export function sentence(name: string): string {
  return name.charAt(0).toUpperCase() + name.slice(1).replace(/[-_]/g, " ");
}

/** Returns the name of an object, with its project unless that is the default. */
export function qualified({ name, project }: { name: string; project?: string }): string {
  return project && project !== "default" ? `${name} (${project})` : name;
}

/** Returns whether a text contains every word of a search, in any case. */
export function matches(text: string, search: string): boolean {
  const lower = text.toLowerCase();
  return search
    .toLowerCase()
    .split(/\s+/)
    .every((word) => lower.includes(word));
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Abbreviates a fingerprint or a UUID, and returns other names as they are. */
export function shortId(name: string): string {
  return name.replace(/^([0-9a-f]{12})[0-9a-f]{52}$|^([0-9a-f]{8})-[0-9a-f-]{27}$/, "$1$2");
}

/** Rewrites the server's reports of a missing heartbeat, which have nanoseconds, and all times. */
export function withoutPrecision(message: string): string {
  const offline = (_: string, minutes = "0", seconds = "0"): string => {
    const total = 60 * Number(minutes) + Number(seconds);
    return `Offline for ${Number(minutes) === 1 ? "1 min" : duration(total)}`;
  };

  const text = message
    .replace(/No heartbeat for (?:(\d+)m)?([\d.]+)s(?: \([^)]*\))?/, offline)
    .replace("No heartbeat since", "Offline since");
  return withDates(text);
}
