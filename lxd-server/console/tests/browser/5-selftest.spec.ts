import { expect } from "@playwright/test";
import { act, begin, button, fill, inspect, link, SLOW, sh, test } from "../support";

test("the self-test runs on a member, and leaves nothing behind", async ({ page }) => {
  sh("lxc image copy demo:busybox local:");
  await link(page, "Cluster").click();
  await link(page, "Self-test").click();

  await test.step("a wrong option is explained", async () => {
    const dialog = await begin(page, "Run self-test");
    await fill(dialog, { "Floating address": "nowhere" });
    await dialog.locator("[type=submit]").click();
    await expect(dialog.getByRole("alert")).toContainText("address");
    await button(dialog, "Cancel").click();
  });

  await act(page, "Run self-test");
  await expect(page.getByText("All checks have passed.")).toBeVisible(SLOW);
  await expect(page.getByRole("row", { name: /replica node3 .* Passed/ })).not.toHaveCount(0);
  expect(sh("lxc project list --format csv")).not.toContain("selftest-");

  await test.step("the report survives a reload, and every member has it", async () => {
    await page.reload();
    await expect(page.getByText("All checks have passed.")).toBeVisible();
    expect(JSON.parse(sh("lxc query /1.0/cluster/selftest")).result).toBe("passed");
  });
  await inspect(page, "selftest");
});
