import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { expect, test } from "@playwright/test";

const FIRST_PAGE_MAX = 150_000;

test("the compressed files of the first page stay below 150 kB", () => {
  const folder = test.info().outputPath();
  execFileSync(process.execPath, [fileURLToPath(new URL("../build.mjs", import.meta.url)), folder]);

  // The page names all files that it needs, because it preloads the imports of its script.
  const page = readFileSync(join(folder, "index.html"), "utf8");
  const files = new Set(page.match(/(?<="\/ui\/)[^"]+/g));
  const sizes = ["index.html", ...files].map(
    (file) => gzipSync(readFileSync(join(folder, file)), { level: 9 }).length,
  );

  expect([...files].join()).toMatch(/main-\w+\.js/);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(FIRST_PAGE_MAX);
});
