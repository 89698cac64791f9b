export type Params = Record<string, string | number | boolean | undefined>;

declare const ROUTE: unique symbol;

/** A URL whose type names its route in the API, such as `/1.0/profiles/{name}`. */
export type RouteUrl<R extends string> = string & { readonly [ROUTE]: R };

type WithParams<U extends string> = U extends RouteUrl<string> ? U : RouteUrl<U>;

/** A tag for templates that escapes each value as one segment of a path. */
export function path(parts: { raw: readonly string[] }, ...values: string[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/** Appends the parameters that have a value. */
export function url<U extends string>(base: U, params: Params): WithParams<U> {
  const pairs = Object.entries(params).flatMap(([name, value]) =>
    value ? [`${name}=${encodeURIComponent(value)}`] : [],
  );
  const query = pairs.length === 0 ? "" : `${base.includes("?") ? "&" : "?"}${pairs.join("&")}`;
  return (base + query) as WithParams<U>;
}

/** Appends a path to a URL without parameters. */
export function subpath<R extends string, P extends string>(
  base: RouteUrl<R>,
  part: P | undefined,
): RouteUrl<`${R}${P}`> {
  return (base + (part ?? "")) as RouteUrl<`${R}${P}`>;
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
