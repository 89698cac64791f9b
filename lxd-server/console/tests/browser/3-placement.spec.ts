import { expect } from "@playwright/test";
import { act, begin, button, inspect, link, row, save, sh, submit, test, visit } from "../support";

const PROJECT = "placed";

function lxc(words: string): string {
  return sh(`lxc --project ${PROJECT} ${words}`);
}

test.beforeEach(() => {
  sh(`lxc project create ${PROJECT} --storage local --network lxdbr0
      lxc image copy -q demo:busybox local: --alias tiny --target-project ${PROJECT}`);
});

test.afterEach(() => {
  sh(`lxc project delete ${PROJECT} --force`);
});

test("a placement group decides the member of a new instance, and is changed and deleted", async ({
  page,
}) => {
  lxc("init -q tiny first --target node2");
  await visit(page, `placement-groups?project=${PROJECT}`);
  const dialog = await begin(page, "Create placement group", {
    Name: "near",
    "Keep the instances": "compact",
  });
  await inspect(page, "create-placement-group");
  await submit(dialog);
  await expect(row(page, "near")).toContainText("On one member");
  expect(sh("lxc placement-group list -f csv")).not.toContain("near");

  await link(page, "near").click();
  await act(page, "Add instance", { Instance: "first" });
  const group = page.url();

  // Without the group, the instance would go to an emptier member.
  await visit(page, "instances");
  await act(page, "Launch instance", { Project: PROJECT, Name: "next", "Placement group": "near" });
  expect(lxc("list -f csv -c nL")).toBe("first,node2\nnext,node2");

  await page.goto(group);
  await expect(row(page, `next (${PROJECT})`)).toContainText("node2");
  await page.getByRole("combobox", { name: "rigor" }).selectOption("permissive");
  await save(page);
  await expect(page.getByText("On one member, if possible")).toBeVisible();
  await inspect(page, "placement-group");

  const deletion = await begin(page, "Delete");
  await button(deletion, "Delete").click();
  await expect(deletion).toContainText("Remove it from the objects that use it");
  await button(deletion, "Cancel").click();
  await act(row(page, `first (${PROJECT})`), "Remove");
  await act(row(page, `next (${PROJECT})`), "Remove");
  await act(page, "Delete");
  await expect(page.getByText("No placement groups yet")).toBeVisible();
  expect(lxc("placement-group list -f csv")).toBe("");
});
