import { expect } from "@playwright/test";
import {
  ACCESS_LISTS,
  act,
  begin,
  button,
  inspect,
  LISTS,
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
  for (const path of [...LISTS, ...ACCESS_LISTS]) {
    await visit(page, path);
    await inspect(page, `full-${path}`);
  }

  for (const path of ["cluster/node2", "instances/measured"]) {
    await visit(page, path);
    await expect(page.locator("canvas")).toHaveCount(3, SLOW);
    await inspect(page, path.replace("/", "-"));
  }
});
