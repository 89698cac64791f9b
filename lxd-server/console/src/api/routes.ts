// Requests whose bodies the type checker compares with the schemas of their routes in openapi.json.

import type { Bodies, Route } from "generated/routes";
import { path, type RouteUrl } from "../lib/url";
import type { ApiRequest, JsonBody } from "./client";

export type Method = keyof Bodies;

/** The routes that accept JSON with a method. */
export type RouteFor<M extends Method> = keyof Bodies[M] & string;

export type Body<M extends Method, R extends RouteFor<M>> = Bodies[M][R];

/** A value without fields that the schema lacks. Assignability alone would allow them. */
export type Exact<Value, Schema> = Value & Known<Value, NonNullable<Schema>>;

type Known<Value, Schema> = unknown extends Schema
  ? unknown
  : Value extends readonly (infer Item)[]
    ? readonly Known<Item, Schema extends readonly (infer Wanted)[] ? Wanted : never>[]
    : Value extends object
      ? {
          [K in keyof Value]: K extends keyof Schema
            ? Known<Value[K], Exclude<Schema[K], null | undefined>>
            : never;
        }
      : Value;

/** One text for each placeholder of a route. */
type Segments<R> = R extends `${string}}${infer Rest}` ? [string, ...Segments<Rest>] : [];

interface JsonRequest<M, R extends string, B> extends Omit<ApiRequest, "method" | "url" | "body"> {
  method: M;
  /** A route without placeholders is its own URL. */
  url: RouteUrl<R> | (R & (R extends `${string}{${string}` ? never : unknown));
  body: B;
}

/** Returns the URL of a route, with the escaped values in the place of its placeholders. */
export function endpoint<R extends Route>(route: R, ...values: Segments<R>): RouteUrl<R> {
  return path({ raw: route.split(/\{\w+\}/) }, ...values) as RouteUrl<R>;
}

/** Returns a request with a JSON body. It only compiles if the body suits the method and the route. */
export function checked<M extends Method, R extends RouteFor<M>, B extends Body<M, R>>(
  request: JsonRequest<M, R, Exact<B, Body<M, R>>>,
): ApiRequest {
  return { ...request, body: unchecked(request.body) };
}

/** Admits a body that is only known at run time, such as the YAML of the editor. */
export function unchecked(body: unknown): JsonBody {
  return body as JsonBody;
}
