// Measures the console for the rows `console_*` of the benchmark, and prints the result as JSON.
// The argument is the number of instances, and the standard input has a login link.

import { readFileSync } from "node:fs";
import { chromium, type Page } from "@playwright/test";

const link = readFileSync(0, "utf8").trim();
const instances = Number(process.argv[2]);

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--no-proxy-server", "--disable-gpu"],
});
try {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  const bytes = await firstPageBytes(page);
  const milliseconds = await listMilliseconds(page);
  process.stdout.write(JSON.stringify({ bytes, milliseconds }));
} finally {
  await browser.close();
}

/** Logs in with an empty cache, and returns the compressed size of all files that the page has loaded. */
async function firstPageBytes(page: Page): Promise<number> {
  let bytes = 0;
  page.on("response", (response) => {
    if (new URL(response.url()).pathname.startsWith("/ui/")) {
      bytes += Number(response.headers()["content-length"]);
    }
  });

  await page.goto(link, { waitUntil: "networkidle" });
  return bytes;
}

/** Loads the list as a new page, and returns the time until the first frame in which its table has all instances. */
async function listMilliseconds(page: Page): Promise<number> {
  await page.goto(new URL("/ui/instances", link).href, { waitUntil: "commit" });

  const shown = await page.waitForFunction((count) => {
    const rows = document.querySelector("[aria-rowcount]")?.getAttribute("aria-rowcount");
    return Number(rows) >= count ? performance.now() : 0;
  }, instances);
  return shown.jsonValue();
}
