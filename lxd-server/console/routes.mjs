// node routes.mjs: generates the types of all request bodies from openapi.json, for the type checker.

import { mkdir, readFile, writeFile } from "node:fs/promises";
import { compile } from "json-schema-to-typescript";

const SOURCE = new URL("../../openapi.json", import.meta.url);
/** The file `tsconfig.json` gives the output the name `generated/routes`. */
const OUTPUT = new URL("node_modules/.generated/routes.d.ts", import.meta.url);

const { paths, components } = JSON.parse(await readFile(SOURCE, "utf8"));

/** Returns the schema of an object that has all of these properties. */
function objectOf(entries) {
  const properties = Object.fromEntries(entries);
  return { type: "object", properties, required: Object.keys(properties) };
}

/** Returns the schemas of a method's JSON bodies by their routes. */
function bodiesOf(method) {
  const bodies = Object.entries(paths).map(([route, operations]) => [
    route,
    operations[method.toLowerCase()]?.requestBody?.content["application/json"]?.schema,
  ]);
  return objectOf(bodies.filter(([, schema]) => schema));
}

const methods = objectOf(["POST", "PUT", "PATCH"].map((method) => [method, bodiesOf(method)]));
const types = await compile({ ...methods, components }, "Bodies", {
  additionalProperties: false,
  format: false,
});
const routes = Object.keys(paths).map((route) => JSON.stringify(route));

await mkdir(new URL(".", OUTPUT), { recursive: true });
await writeFile(OUTPUT, `${types}\nexport type Route = ${routes.join(" | ")};\n`);
