// OVN cannot be removed from the demo, so these tests come last.

import { expect } from "@playwright/test";
import {
  act,
  begin,
  button,
  card,
  demo,
  fill,
  inspect,
  link,
  row,
  save,
  sh,
  submit,
  test,
  visit,
} from "../support";

test.beforeAll(() => {
  // Earlier tests have removed members.
  demo("down");
  demo("up");
});

test("without OVN, the page of peerings says what to do", async ({ page }) => {
  await visit(page, "peerings");
  await expect(page.getByText("Only OVN networks can be peers")).toBeVisible();
  await expect(button(page, "Create peering")).toBeHidden();

  const manual = await link(page, "set up OVN").getAttribute("href");
  await page.goto(new URL(manual ?? "", page.url()).href);
  await expect(page.getByRole("heading", { name: "Set up OVN" })).toBeInViewport();
});

test("a peering connects two networks until one side is deleted, and is completed again", async ({
  page,
}) => {
  demo("ovn");
  sh(`
    lxc network create blue --type=ovn network=UPLINK ipv4.address=10.88.0.1/24 ipv4.nat=true
    lxc network create green --type=ovn network=UPLINK ipv4.address=10.89.0.1/24 ipv4.nat=true
    lxc launch demo:busybox sky --network blue
    lxc launch demo:busybox grass --network green -d eth0,ipv4.address=10.89.0.9`);
  const ping = (): string =>
    sh("lxc exec sky -- ping -c 1 -W 1 10.89.0.9 >/dev/null && echo reached || echo lost");
  expect(ping()).toBe("lost");

  await visit(page, "peerings");
  const dialog = await begin(page, "Create peering", { Network: "blue", "Connect to": "green" });
  await inspect(page, "create-peering");
  await submit(dialog);
  await expect(row(page, "to-green")).toContainText("Connected");
  await expect.poll(ping).toBe("reached");
  await inspect(page, "peerings");

  await link(page, "to-blue").click();
  await fill(page, { Description: "For the database" });
  await save(page);
  expect(sh("lxc network peer show green to-blue")).toContain("For the database");
  await act(page, "Delete");
  await expect(row(page, "to-green")).toContainText("Pending");
  await expect.poll(ping).toBe("lost");

  await link(page, "to-green").click();
  await inspect(page, "pending-peering");
  await act(page, "Complete peering");
  await expect(card(page, "Other side")).toBeHidden();
  await expect.poll(ping).toBe("reached");

  await visit(page, "peerings");
  await act(page, "Create peering", {
    Network: "blue",
    "Connect to": "",
    "Other project": "red",
    "Other network": "lan",
  });
  await link(page, "to-lan").click();
  await expect(card(page, "Other side")).toContainText(
    "lxc network peer create lan to-blue default/blue --project red",
  );

  await visit(page, "load-balancers");
  const balancer = await begin(page, "Create load balancer", { Network: "green" });
  await expect(balancer.getByLabel("Check the backends")).toBeHidden();
  await balancer.getByLabel("grass").check();
  await fill(balancer, { Address: "203.0.113.7", "Public ports": "80" });
  await submit(balancer);
  expect(sh("lxc network load-balancer show green 203.0.113.7")).toContain("10.89.0.9");
});
