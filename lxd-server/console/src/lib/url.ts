export type Params = Record<string, string | number | boolean | undefined>;

/** A tag for templates that escapes each value as one segment of a path. */
export function path(parts: TemplateStringsArray, ...values: string[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** Appends the parameters that have a value. */
export function url(base: string, params: Params): string {
  const pairs = Object.entries(params).flatMap(([name, value]) =>
    value ? [`${name}=${encodeURIComponent(value)}`] : [],
  );
  return pairs.length === 0 ? base : `${base}${base.includes("?") ? "&" : "?"}${pairs.join("&")}`;
}

export interface Address {
  /** The decoded segments after `/1.0` or `/ui`. */
  segments: string[];
  params: URLSearchParams;
  project: string;
}

/** Splits a URL of the API or of the console. */
export function parseAddress(address: string): Address {
  const [pathname = "", query] = address.split("?");
  const params = new URLSearchParams(query);
  const segments = pathname.split("/").slice(2).filter(Boolean).map(decode);
  return { segments, params, project: params.get("project") ?? "default" };
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
