import { expect } from "@playwright/test";
import { act, begin, button, demo, inspect, link, row, SLOW, sh, submit, test } from "../support";

const IS_OFF = "I have made sure that node2 is off";

test("a dead host is one card, whose buttons recover its instances", async ({ page }) => {
  const place = (name: string): string => sh(`lxc list ${name} --all-projects -f csv -c sL`);
  const replicated = "--target node2 -c replicas.count=1 -c replicas.interval=10s";
  // The instances of earlier tests would fill the first page of the card.
  sh(`lxc list --all-projects location=node2 -f csv -c ne | while IFS=, read name project; do
          lxc delete -f $name --project $project </dev/null
      done`);
  sh(`lxc project create branch -c features.profiles=false -c features.images=false
      lxc launch demo:busybox lost-auto ${replicated}
      lxc launch demo:busybox lost-one ${replicated} -c replicas.failover=manual --project branch
      lxc launch demo:busybox lost-rest ${replicated} -c replicas.failover=manual
      lxc init demo:busybox lost-bare --target node2`);
  const status = "lxc protect status --all-projects -f csv | grep -cE 'lost-.*(AUTOMATIC|MANUAL)'";
  await expect.poll(() => sh(`${status} || true`), SLOW).toBe("3");

  const card = page.getByRole("region", { name: "node2 does not respond" });
  await test.step("the card has the fate of each instance", async () => {
    await link(page, "Profiles").click();
    demo("power-off", "node2");
    await link(page, "Health: 1 offline").click(SLOW);

    await expect(card).toBeInViewport();
    await expect(card).toContainText(/Offline for \d+ (s|min)/);
    await expect(row(page, "lost-auto")).toContainText(/Failed over\s*to node[13]/, SLOW);
    await expect(row(page, "lost-rest")).toContainText("Waits for you");
    await expect(row(page, "lost-bare")).toContainText("It has no replicas");
    await expect(page.getByRole("heading", { name: /node2/ })).toHaveCount(1);
    await inspect(page, "incident");
  });

  await test.step("the stated loss ends when the host has stopped", async () => {
    const plan = (): { loss: number; loss_if_off: number } =>
      JSON.parse(sh("lxc query '/1.0/protection/failover?instance=lost-rest'"))[0];
    const first = plan();
    await expect.poll(() => plan().loss).toBeGreaterThan(first.loss + 1);

    const dialog = await begin(row(page, "lost-rest"), "Fail over");
    await expect(dialog).toContainText(
      new RegExp(`Loses at most ${first.loss_if_off} seconds? of data if the host stopped`),
    );
    await inspect(page, "loss");
    await button(dialog, "Cancel").click();
  });

  await test.step("one instance fails over", async () => {
    const dialog = await begin(row(page, "lost-one (branch)"), "Fail over");
    await expect(dialog).toContainText(/Restarts on node[13]/);
    await expect(button(dialog, "Fail over")).toBeDisabled();
    await dialog.getByLabel(IS_OFF).check();
    await submit(dialog);
    await button(dialog, "Close").click();
    expect(place("lost-one")).toMatch(/RUNNING,node[13]/);
    expect(place("lost-rest")).toBe("ERROR,node2");
  });

  await test.step("the others fail over from the member's page", async () => {
    await link(page, "Open node2").click();
    const dialog = await begin(card, "Fail over all");
    await dialog.getByLabel(IS_OFF).check();
    await inspect(page, "fail-over-all");
    await submit(dialog);
    await expect(dialog.getByRole("row", { name: /lost-bare/ })).toContainText("Stays down");
    await button(dialog, "Close").click();
    expect(place("lost-rest")).toMatch(/RUNNING,node[13]/);
    await expect(button(card, "Fail over all")).toBeHidden();
  });

  await test.step("a member that returns is not removed by force", async () => {
    const dialog = await begin(card, "Remove node2");
    await dialog.getByLabel(IS_OFF).check();
    await expect(button(dialog, "Remove")).toBeEnabled();
    demo("power-on", "node2");
    await expect(dialog).toContainText("node2 does not count as offline", SLOW);
    await expect(button(dialog, "Remove")).toBeDisabled();
    await button(dialog, "Cancel").click();
  });

  await test.step("the failovers are acknowledged", async () => {
    await link(page, "Overview").click();
    const aftermath = page.getByRole("region", { name: /failed over from node2/ });
    await act(aftermath, "Acknowledge failovers");
    await expect(aftermath).toBeHidden();
    expect(sh("lxc cluster doctor || true")).not.toContain("failed over from node2");
  });

  sh(`lxc delete -f lost-auto lost-rest lost-bare
      lxc delete -f lost-one --project branch; lxc project delete branch`);
});
