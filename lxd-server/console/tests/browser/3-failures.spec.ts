import { expect } from "@playwright/test";
import { addKey, begin, button, fill, inspect, sh, test, visit } from "../support";

test.afterEach(() => {
  sh("for name in $(lxc list mixed- -f csv -c n); do lxc delete -f $name; done");
  sh("lxc profile delete mixed || true");
});

test("each selected instance has a result, which a reload keeps", async ({ page }) => {
  sh(`lxc init --empty mixed-empty; lxc init demo:busybox mixed-good
      lxc launch demo:busybox mixed-running`);
  await visit(page, "instances?search=mixed-");
  await page.getByLabel("Select all").check();
  const dialog = await begin(page, "Start");
  const results = page.getByRole("list", { name: "Results" }).getByRole("listitem");
  await expect(results).toHaveText([/^Skipped\s*mixed-running/]);

  await button(dialog, "Start").click();
  const lines = [
    /^Failed\s*mixed-empty\s*The instance has no root file system\s*Create the instance/,
    /^Done\s*mixed-good$/,
    /^Skipped\s*mixed-running/,
  ];
  await expect(results).toHaveText(lines);
  await expect(dialog.getByRole("alert")).toContainText("1 of 3 failed");
  await expect(dialog.getByRole("figure").locator("pre")).toHaveText(
    "lxc start mixed-empty --project default",
  );
  await inspect(page, "results");

  await page.reload();
  await page.getByRole("button", { name: /^Tasks/ }).click();
  await expect(results).toHaveText(lines);
});

test("the error of a device appears at its option, or else at the device", async ({ page }) => {
  sh("lxc init --empty mixed-devices; lxc config device add mixed-devices eth1 nic network=lxdbr0");
  await visit(page, "instances/mixed-devices/configuration");
  const nic = page.getByRole("group", { name: "Device eth1" });
  await fill(nic, { network: "nope" });
  await button(page, "Save").click();

  const chain = nic.getByText(/Device validation failed/);
  await expect(page.locator("[aria-invalid=true]")).toHaveAccessibleName("network");
  await expect(nic.getByRole("alert")).toContainText(/Network not found\s*Check the name/);
  await expect(chain).toBeHidden();
  await nic.getByText("Details", { exact: true }).click();
  await expect(chain).toBeVisible();
  await inspect(page, "details");

  await button(page, "Discard").click();
  await fill(page, { "New device": "data" });
  await button(page, "Add device").click();
  const disk = page.getByRole("group", { name: "Device data" });
  await fill(disk, { pool: "local", source: "nope", path: "/data" });
  await button(page, "Save").click();
  await expect(disk.getByRole("alert")).toContainText("Storage volume not found");
  await expect(page.getByRole("alert")).toHaveCount(1);
});

test("a profile with a missing pool or a negative limit is rejected at the field", async ({
  page,
}) => {
  sh("lxc profile create mixed; lxc profile device add mixed root disk pool=local path=/");
  await visit(page, "profiles/mixed");
  const invalid = page.locator("[aria-invalid=true]");

  await addKey(page, "limits.processes", "-5");
  await button(page, "Save").click();
  await expect(invalid).toHaveAccessibleName("limits.processes");

  await fill(page, { "limits.processes": "5", pool: "nope" });
  await button(page, "Save").click();
  await expect(invalid).toHaveAccessibleName("pool");
  await expect(invalid).toHaveAccessibleDescription(/does not exist/);
  expect(sh("lxc profile show mixed")).not.toMatch(/nope|limits/);
});
