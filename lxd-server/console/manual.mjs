// node manual.mjs GUIDE OUT: writes the manual as a site, with the index of its search.

import { readdir, readFile, writeFile } from "node:fs/promises";
import { basename, extname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import Eleventy from "@11ty/eleventy";
import { build } from "esbuild";
import { adaptToSite, addressOf } from "./src/manual/markdown.mjs";

if (process.argv.length !== 4) {
  console.error("Usage: node manual.mjs GUIDE OUT");
  process.exit(2);
}

const [guide, outdir] = process.argv.slice(2).map((path) => resolve(path));
process.chdir(fileURLToPath(new URL(".", import.meta.url)));

const pages = new Map();
for (const file of (await readdir(guide)).filter((name) => name.endsWith(".md"))) {
  const text = await readFile(join(guide, file), "utf8");
  pages.set(file, { text, title: text.match(/^# (.*)/)[1], address: addressOf(file) });
}

const shared = { layout: "page.liquid", parts: listParts(), assets: await bundleAssets() };
const passages = [];
const site = new Eleventy("src", outdir, {
  configPath: false,
  quietMode: true,
  config(eleventy) {
    eleventy.setIncludesDirectory("manual");
    eleventy.setTemplateFormats("md");
    eleventy.amendLibrary("md", (markdown) => markdown.use(adaptToSite, passages));

    for (const [file, { text, title, address }] of pages) {
      // The braces in the examples of templates are not meant for Eleventy.
      const data = { title, address, permalink: address, templateEngineOverride: "md" };
      eleventy.addTemplate(file, text, { ...shared, ...data });
    }
  },
});
await site.write();

// Pages are rendered concurrently, and builds must be reproducible.
passages.sort((one, other) => (one.id < other.id ? -1 : 1));
await writeFile(join(outdir, "search.json"), JSON.stringify(passages));

/** Returns the parts of the index with their chapters. */
function listParts() {
  const [, ...parts] = pages.get("README.md").text.split("\n## ");
  return parts.map((part) => ({
    title: part.split("\n")[0],
    chapters: [...part.matchAll(/^- \[.*?\]\((.*?)\)/gm)].map(([, file]) => pages.get(file)),
  }));
}

/** Writes the script, the styles and the icon, and returns their names by their extensions. */
async function bundleAssets() {
  const { metafile } = await build({
    absWorkingDir: process.cwd(),
    entryPoints: ["src/manual/search.ts", "src/manual/manual.css", "src/icon.svg"],
    entryNames: "[name]-[hash]",
    loader: { ".svg": "copy" },
    outdir,
    bundle: true,
    minify: true,
    format: "esm",
    target: "es2022",
    metafile: true,
  });
  const names = Object.keys(metafile.outputs).map((file) => basename(file));
  return Object.fromEntries(names.map((name) => [extname(name).slice(1), name]));
}
