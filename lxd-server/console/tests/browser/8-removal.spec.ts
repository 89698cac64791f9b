// Removed members cannot return, so these tests have their own cluster.

import { execFileSync } from "node:child_process";
import { expect, test } from "@playwright/test";
import type { Protection, Replica } from "../../src/api/types";
import { begin, button, heading, inspect, link, row, SLOW, submit } from "../support";

function demo(...words: string[]): string {
  const folder = `${process.env.DEMO_FOLDER}-removal`;
  return execFileSync(process.env.DEMO ?? "", ["--folder", folder, ...words], {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  }).trim();
}

function sh(script: string): string {
  return demo("exec", "node3", "sh", "-ec", script);
}

test.beforeAll(() => demo("up"));
test.afterAll(() => demo("down"));

test("a dead member fails over by force and is removed, and an online one is removed when empty", async ({
  page,
}) => {
  const members = (): string => sh("lxc cluster list -f csv -c n");
  const holders = (): string[] =>
    JSON.parse(sh("lxc query /1.0/protection"))
      .find(({ name }: Protection) => name === "held")
      .replicas.flatMap(({ member, taken_at }: Replica) => (taken_at ? [member] : []));
  // A replica prefers another failure domain.
  sh(`lxc cluster failure-domain set node1 far
      lxc init demo:busybox held --target node3 -c replicas.count=1 -c replicas.interval=10s`);
  await expect.poll(holders, SLOW).toEqual(["node1"]);
  sh(`lxc launch demo:busybox saved --target node1 -c replicas.count=1 -c replicas.interval=10s
      lxc init demo:busybox doomed --target node1
      lxc init demo:busybox tenant --target node2`);
  await expect.poll(() => sh("lxc protect status saved || true"), SLOW).toContain("AUTOMATIC");
  sh("lxc protect suspend --for 30m");
  demo("power-off", "node1");
  await page.goto(demo("webui"));

  await test.step("the forced failover", async () => {
    await expect(link(page, "Health: 1 offline")).toBeVisible(SLOW);
    await expect(row(page, "saved")).toContainText("failovers were suspended");
    const dialog = await begin(page, "Force failover");
    await expect(dialog.getByLabel("Force")).toBeChecked();
    await dialog.getByLabel("I have made sure that node1 is off").check();
    await submit(dialog);
    await button(dialog, "Close").click();
    expect(sh("lxc list saved -f csv -c sL")).toMatch(/RUNNING,node[23]/);
  });

  await test.step("the dead member", async () => {
    const dialog = await begin(page, "Remove node1");
    await expect(dialog.getByRole("row", { name: /doomed/ })).toContainText("Is lost");
    await expect(button(dialog, "Remove")).toBeDisabled();
    await dialog.getByLabel("I have made sure that node1 is off").check();
    await inspect(page, "remove-dead");
    await submit(dialog);
    await expect(heading(page)).toHaveText("Cluster");
    expect(members()).toBe("node2\nnode3");
    expect(sh("lxc list -f csv -c n")).toBe("held\nsaved\ntenant");
  });

  await test.step("the lost replica is placed again, and a third member is offered", async () => {
    await expect.poll(holders, SLOW).toEqual(["node2"]);
    sh("lxc protect resume");
    await link(page, "Overview").click();
    const problem = page.getByRole("listitem").filter({ hasText: "held cannot fail over" });
    await expect(problem.getByRole("button")).toHaveText(["Add a member", "Remove replicas"]);
    await inspect(page, "too-few-members");

    const dialog = await begin(problem, "Add a member", { Name: "node4" });
    await submit(dialog);
    await button(dialog, "Close").click();
    expect(sh("lxc cluster list-tokens -f csv")).toContain("node4");
    await link(page, "Cluster").click();
  });

  await test.step("the online member", async () => {
    sh("lxc delete -f saved held");
    await link(page, "node2").click();
    const dialog = await begin(page, "Remove member");
    await expect(dialog).toContainText("node2 still has 1 instance");
    await button(dialog, "Remove").click();
    await expect(dialog.getByRole("alert")).toContainText("tenant");
    expect(members()).toBe("node2\nnode3");

    sh("lxc move tenant --target node3");
    await expect(dialog).toContainText("node2 serves this page");
    await button(dialog, "Remove").click();
    await expect.poll(members, SLOW).toBe("node3");
  });
});
