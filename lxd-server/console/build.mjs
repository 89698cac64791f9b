// node build.mjs OUT: writes index.html, and the other files with hashes in their names.

import { readFile, writeFile } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

if (process.argv.length !== 3) {
  console.error("Usage: node build.mjs OUT");
  process.exit(2);
}

const root = fileURLToPath(new URL(".", import.meta.url));
const outdir = resolve(process.argv[2]);
const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: ["src/main.tsx", "src/styles/console.css", "src/icon.svg"],
  entryNames: "[name]-[hash]",
  loader: { ".svg": "copy" },
  outdir,
  bundle: true,
  splitting: true,
  minify: true,
  format: "esm",
  target: "es2022",
  jsx: "automatic",
  jsxImportSource: "preact",
  metafile: true,
});

let page = await readFile(join(root, "src/index.html"), "utf8");
for (const [file, { entryPoint, inputs }] of Object.entries(metafile.outputs)) {
  const source = entryPoint ?? Object.keys(inputs)[0];
  page = page.replace(`"/${source}"`, `"/ui/${basename(file)}"`);
}

const main = Object.values(metafile.outputs).find(
  ({ entryPoint }) => entryPoint === "src/main.tsx",
);
const preloads = main.imports
  .filter(({ kind }) => kind === "import-statement")
  .map(({ path }) => `<link rel="modulepreload" href="/ui/${basename(path)}">`);
page = page.replace("</head>", `${preloads.join("")}</head>`);

await writeFile(join(outdir, "index.html"), page);
