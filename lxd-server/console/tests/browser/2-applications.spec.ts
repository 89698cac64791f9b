import { expect } from "@playwright/test";
import {
  act,
  begin,
  button,
  card,
  fill,
  heading,
  inspect,
  row,
  sh,
  submit,
  test,
  visit,
} from "../support";

const PROJECT = "stack";

function lxc(words: string): string {
  return sh(`lxc --project ${PROJECT} ${words}`);
}

test.beforeEach(() => {
  sh(`lxc project create ${PROJECT} --storage local --network lxdbr0`);
});

test.afterEach(() => {
  sh(`lxc project delete ${PROJECT} --force`);
});

test("an OCI image becomes a service with its health and a log that follows", async ({ page }) => {
  const registry = sh("lxc remote list --format csv --columns nu | sed -n 's/^hub,//p'");
  lxc("placement-group create shop policy=compact rigor=strict together=true");
  lxc("profile set default placement.group=shop healthcheck.command=true");

  await visit(page, "instances");
  const dialog = await begin(page, "Launch OCI image", {
    Image: `${registry}/busybox`,
    Name: "front",
    Project: PROJECT,
    "Environment variables": "GREETING",
  });
  await expect(dialog.getByRole("alert")).toContainText("Line 1");
  await fill(dialog, { "Environment variables": "GREETING=good morning" });
  await expect(dialog.getByRole("figure")).not.toContainText("good morning");
  await inspect(page, "launch-oci");
  await submit(dialog);

  await expect(heading(page)).toHaveText("front");
  await expect(page.getByRole("region", { name: "Details" })).toContainText("Healthy");
  lxc("exec front -- sh -c 'echo $GREETING >/proc/1/fd/1'");
  await expect(page.getByRole("figure", { name: "Output" })).toContainText("good morning");
  await inspect(page, "application");

  lxc(`launch hub:busybox job -c oci.command='sh -c "echo giving up >&2; exit 3"'`);
  await visit(page, "applications");
  await expect(row(page, "front")).toContainText("Healthy");
  await expect(row(page, "job")).toContainText("Exit code 3");
  await button(row(page, "job"), "Show log").click();
  await expect(page.getByRole("region", { name: "Log of job" })).toContainText("giving up");
  await expect(page.getByTitle("Standard error")).toHaveText("giving up");
  await inspect(page, "applications");
});

test("a stack shows the step of its update, and the interruption", async ({ page }) => {
  const step = "Starting the new version of front";
  lxc("placement-group create shop policy=compact rigor=strict together=true");
  lxc("init hub:busybox front -c placement.group=shop");
  await visit(page, "applications");
  await expect(row(page, "front")).toBeVisible();

  // Nothing renews the lock, as after a killed command.
  lxc(`placement-group set shop user.compose.lock={} user.compose.progress="${step}"`);
  await expect(page.getByText(step, { exact: true })).toBeVisible();
  await expect(page.getByText(`interrupted at the step "${step}"`)).toBeVisible();

  lxc("placement-group unset shop user.compose.progress");
  await expect(page.getByText(step)).toBeHidden();
});

test("the health check of an OCI image is set at its launch, changed and disabled", async ({
  page,
}) => {
  const registry = sh("lxc remote list --format csv --columns nu | sed -n 's/^hub,//p'");
  const keys = (): string[] | null => lxc("config show probed").match(/healthcheck\..*/g);

  await visit(page, "instances");
  const dialog = await begin(page, "Launch OCI image", {
    Image: `${registry}/busybox`,
    Name: "probed",
    Project: PROJECT,
  });
  await dialog.getByText("Health check", { exact: true }).click();
  await fill(dialog, { "Check command": "test -e /ready", Interval: "often", Retries: "1" });
  await button(dialog, "Launch").click();
  await expect(dialog.getByLabel("Interval")).toHaveAttribute("aria-invalid", "true");
  await fill(dialog, { Interval: "1" });
  await inspect(page, "launch-health");
  await submit(dialog);
  await expect(card(page, "Details")).toContainText("Unhealthy");

  await visit(page, `instances/probed/resources?project=${PROJECT}`);
  const check = card(page, "Health check");
  await act(check, "Change", { "Check command": "test -e /bin", Retries: "" });
  await expect(check).toContainText("ResultHealthy");
  expect(keys()).toEqual(["healthcheck.command: test -e /bin", expect.stringMatching(/interval/)]);
  await inspect(page, "health-check");

  const disabling = await begin(check, "Change");
  await disabling.getByLabel("Run no health check").check();
  await submit(disabling);
  await expect(check).toContainText("CommandNone");
  await expect(check).not.toContainText("Result");
});

test("a job shows its schedule, runs, image and space, and its image is pruned", async ({
  page,
}) => {
  lxc("placement-group create shop policy=compact rigor=strict together=true");
  lxc(`init hub:busybox nightly -c placement.group=shop -c oci.command='sh -c "exit 3"'`);

  await visit(page, `instances/nightly/resources?project=${PROJECT}`);
  await act(card(page, "Schedule"), "Change", { Times: "0 3 1 1 *" });
  await expect(card(page, "Schedule")).toContainText("0 3 1 1 *");
  await act(card(page, "Before each backup"), "Change", { "Command before backups": "sync" });
  expect(lxc("config get nightly backups.before.command")).toContain("sync");

  lxc("start nightly");
  await visit(page, `instances/nightly?project=${PROJECT}`);
  await expect(card(page, "Last runs").getByRole("cell", { name: "3", exact: true })).toBeVisible();
  await inspect(page, "last-runs");

  await visit(page, "applications");
  await expect(row(page, "nightly")).toContainText("exit code 3");
  const updates = await begin(page, "Check for updates");
  await button(updates, "Check").click();
  await expect(updates.getByRole("table")).toContainText("Current");
  await inspect(page, "outdated-images");

  const member = lxc("list nightly --format csv --columns L").trim();
  await visit(page, "pools/local");
  await page.locator(".grid > .stack", { hasText: member }).getByRole("button").click();
  await button(page, "Measure").click();
  await expect(page.getByRole("dialog")).toContainText(`nightly (${PROJECT})`);
  await inspect(page, "pool-usage");

  lxc("delete nightly");
  await visit(page, `images?project=${PROJECT}`);
  const pruning = await begin(page, "Delete unused");
  await expect(pruning).toContainText("This deletes 1 image");
  await submit(pruning);
  expect(lxc("image list --format csv").trim()).toBe("");
});
