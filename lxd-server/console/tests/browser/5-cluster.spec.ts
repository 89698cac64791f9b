import { expect, type Locator } from "@playwright/test";
import type { Member, MemberState, Protection } from "../../src/api/types";
import {
  ACCESS_LISTS,
  ADMINISTRATION,
  act,
  BACKUPS,
  begin,
  button,
  inspect,
  LISTS,
  link,
  loaded,
  row,
  SLOW,
  sh,
  submit,
  test,
  visit,
} from "../support";

test("a join token equals that of lxc, and can be revoked", async ({ page }) => {
  await visit(page, "cluster");
  const dialog = await begin(page, "Add member", { Name: "node4" });
  await submit(dialog);
  expect(sh("lxc cluster list-tokens -f csv")).toContain(await dialog.locator("pre").innerText());
  await inspect(page, "token");

  await button(dialog, "Close").click();
  await act(row(page, "node4"), "Revoke");
  await expect(row(page, "node4")).toBeHidden();
});

test("an evacuation shows its plan first, and a restore reverts it", async ({ page }) => {
  sh("lxc launch demo:busybox worker --target node2");
  await visit(page, "cluster");
  const dialog = await begin(row(page, "node2"), "Evacuate");
  await expect(row(page, "worker")).toContainText("Moves to node");
  await inspect(page, "evacuation");
  await submit(dialog);
  expect(sh("lxc list worker -f csv -c sL")).toMatch(/RUNNING,node[13]/);

  await act(row(page, "node2"), "Restore");
  expect(sh("lxc list worker -f csv -c sL")).toBe("RUNNING,node2");
});

test("the pages of a cluster in use are accessible, and have graphs", async ({ page }) => {
  sh("lxc launch demo:busybox measured; lxc storage volume create local uploads");
  for (const path of [...LISTS, ...ACCESS_LISTS, ...ADMINISTRATION]) {
    await visit(page, path);
    await inspect(page, `full-${path}`);
  }

  for (const path of ["cluster/node2", "instances/measured"]) {
    await visit(page, path);
    await expect(page.locator("canvas")).toHaveCount(4, SLOW);
    await inspect(page, path.replace("/", "-"));
  }
});

test("the problem of an evacuated member has a button, and the indicator follows", async ({
  page,
}) => {
  sh("lxc cluster evacuate node1 --force --action stop");
  await visit(page, "profiles");
  await page.getByRole("link", { name: /^Health: \d+ problem/ }).click();
  const problem = page.getByRole("listitem").filter({ hasText: "node1 is evacuated" });
  await expect(problem).toBeVisible();
  await inspect(page, "problems");

  await act(problem, "Restore member");
  await expect(problem).toBeHidden();
  expect(sh("lxc cluster show node1")).toContain("status: Online");
});

test("the indicator is only green after a successful check", async ({ page }) => {
  const doctor = "**/1.0/cluster/doctor";
  await page.route(doctor, (route) => route.fulfill({ json: { metadata: [] } }));
  await visit(page, "profiles");
  await expect(link(page, "Health: Healthy")).toBeVisible();
  await page.setViewportSize({ width: 375, height: 800 });
  await expect(link(page, "Health: Healthy")).toBeInViewport();

  await page.route(doctor, (route) => route.fulfill({ status: 500, json: { error: "Failed" } }));
  await link(page, "Health: Healthy").click();
  await page.evaluate(() =>
    document.dispatchEvent(new Event("visibilitychange", { bubbles: true })),
  );
  await expect(link(page, "Health: Unchecked")).toBeVisible();
});

test("a member links to exactly its instances", async ({ page }) => {
  await visit(page, "cluster/node2");
  await expect(link(page, "Show instances")).toHaveAttribute("href", "/ui/instances?member=node2");
});

test("the problems of 50 members are on the first screen", async ({ page }) => {
  const model: Member = JSON.parse(sh("lxc query /1.0/cluster/members/node3"));
  const state: MemberState = JSON.parse(sh("lxc query /1.0/cluster/members/node3/state"));
  const message = "No heartbeat for 1m15s (2027-01-04 08:00:00.123456789 +0000 UTC)";
  const members = Array.from({ length: 50 }, (_, index) => ({
    ...model,
    server_name: `host${index + 1}`,
    roles: index < 3 ? ["database"] : [],
    ...(index === 47 && { status: "Offline", message }),
  }));
  const outage = {
    code: "member-offline",
    severity: "high",
    problem: `host48 does not respond: ${message}`,
    entity_url: "/1.0/cluster/members/host48",
    remedies: [],
  };

  const answer = (address: RegExp, metadata: (url: string) => unknown): Promise<void> =>
    page.route(address, (route) =>
      route.fulfill({ json: { metadata: metadata(route.request().url()) } }),
    );
  await answer(/members\?recursion=1/, () => members);
  await answer(/cluster\/doctor/, () => [outage]);
  await answer(/resources\?target=/, (url) => ({ cpu: { total: url.endsWith("host2") ? 64 : 2 } }));
  await answer(/members\/host\d+\/state/, (url) => ({
    ...state,
    sysinfo: { load_averages: [/host(2|40)\//.test(url) ? 24 : 0.5] },
    health: { memory: { used: 2 ** 30, total: 2 ** 33 } },
    storage_pools: { local: { space: { used: 2 ** 36, total: 2 ** 39 } } },
  }));
  await page.reload();

  await expect(page.getByRole("region", { name: "host48 does not respond" })).toBeInViewport();
  const rows = page.getByRole("table", { name: "Members" }).locator("tbody tr");
  await expect(rows.nth(0)).toContainText(/host48.*Offline for 1 min/);
  await expect(rows.nth(1)).toContainText(/host40.*Overloaded.*24\.0 on 2 cores/);
  await expect(row(page, "host2")).toContainText("24.0 on 64 cores");
  await expect(page.getByText("Overloaded")).toHaveCount(1);
  await expect(page.getByRole("main")).not.toContainText("123456789");
  await inspect(page, "fifty-members");

  await link(page, "Cluster").click();
  await expect(rows.first()).toContainText(/host48.*Offline for 1 min/);
});

test("the checklist follows the cluster, and can be dismissed", async ({ page }) => {
  const checklist = page.getByRole("region", { name: "Finish the setup" });
  const task = (title: string): Locator =>
    checklist.getByRole("listitem").filter({ hasText: title });
  await expect(link(page, "Set up alerts")).toHaveAttribute("href", "/ui/notifications");

  sh(`echo secret | lxc backup target add listed ${BACKUPS}/listed-$$
      lxc init demo:busybox listed -c backups.target=listed -c backups.schedule=@yearly
      lxc auth identity create bearer/listed`);
  // Other instances of the cluster have backups, so the page only learns of this one.
  await page.route(/\/1\.0\/protection\?/, (route) => {
    const all: Protection[] = JSON.parse(sh("lxc query /1.0/protection?recursion=1"));
    return route.fulfill({ json: { metadata: all.filter(({ name }) => name === "listed") } });
  });
  await page.reload();
  await expect(task("Backups")).toContainText("Wait for the first backup");
  sh("lxc backup create listed listed");
  await expect(task("Backups").getByText("Done", { exact: true })).toBeVisible();
  await expect(task("Colleagues").getByText("Done", { exact: true })).toBeVisible();

  sh("lxc notification target create listed smtp server=10.0.0.250 tls=none to=ops@example.com");
  await expect(task("Alerts")).toContainText("Send a test message");
  sh("lxc notification target test listed");
  await page.reload();
  await loaded(page);
  await expect(checklist).toBeHidden();
  sh(`lxc notification target delete listed; lxc auth identity delete bearer/listed
      lxc delete listed; lxc backup target remove listed`);

  await button(checklist, "Dismiss checklist").click();
  await page.reload();
  await loaded(page);
  await expect(checklist).toBeHidden();
});

test("a silent socket for events is replaced", async ({ page }) => {
  let sockets = 0;
  await page.routeWebSocket(/\/1\.0\/events/, () => sockets++);
  await page.clock.install();
  await visit(page, "profiles");
  await loaded(page);
  expect(sockets).toBe(1);

  await page.clock.fastForward("01:01");
  await expect.poll(() => sockets).toBeGreaterThan(1);
});
