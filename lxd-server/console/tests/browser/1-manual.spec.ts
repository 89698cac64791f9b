// The manual, which needs no login.

import { expect } from "@playwright/test";
import { heading, inspect, link, test, visit } from "../support";

test("a page of the console links to its chapter", async ({ page }) => {
  await visit(page, "protection");
  const opened = page.waitForEvent("popup");
  await link(page, "Manual").click();

  await expect(heading(await opened)).toHaveText("Protecting a service");
});

test("the search finds sections and keys", async ({ page }) => {
  await page.goto(new URL("/documentation", page.url()).href);
  await expect(heading(page)).toHaveText("Manual");
  await inspect(page, "manual");

  await page.getByRole("searchbox").fill("append-only");
  await link(page, "Backups: An append-only server").click();
  await expect(page.getByRole("heading", { name: "An append-only server" })).toBeInViewport();

  await page.getByRole("searchbox").fill("cluster.failover_time");
  await link(page, "Configuration keys: cluster.failover_time").click();
  await expect(page.locator(":target")).toHaveText("cluster.failover_time");

  await page.getByRole("searchbox").fill("zzzz");
  await expect(page.getByText("No section has all these words.")).toBeVisible();
});
