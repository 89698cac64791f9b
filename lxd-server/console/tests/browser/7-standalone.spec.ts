import { expect } from "@playwright/test";
import {
  act,
  demo,
  inspect,
  LISTS,
  link,
  loaded,
  row,
  sh,
  test,
  visit,
  watchFailures,
} from "../support";

test.beforeAll(() => {
  // The instances and volumes of the other tests would prevent the removals.
  demo("down");
  demo("up");
  sh("lxc cluster remove node1 --force --yes; lxc cluster remove node2 --force --yes");
  demo("power-off", "node1");
  demo("power-off", "node2");
  sh("lxc cluster disable; lxc launch demo:busybox first");
});

test("a standalone server has all pages", async ({ page }) => {
  const failures = watchFailures(page);
  await expect(page.getByText("Standalone server with")).toBeVisible();
  await inspect(page, "standalone");
  for (const path of [...LISTS, "pools/local", "instances/first"]) {
    await visit(page, path);
    await loaded(page);
  }

  await link(page, "Storage").click();
  await act(page, "Create pool", { Name: "single" });
  await expect(row(page, "single")).toContainText("Created");
  expect(failures).toEqual([]);
});
