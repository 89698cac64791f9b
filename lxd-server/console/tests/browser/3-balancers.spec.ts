import { expect, type Locator } from "@playwright/test";
import {
  act,
  addKey,
  begin,
  button,
  card,
  expectResponse,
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

const ADDRESS = "10.0.0.63";

test.beforeEach(() => {
  sh(`
    lxc network create pairnet ipv4.address=10.73.0.1/24 ipv6.address=none
    for name in left right; do
      lxc launch demo:busybox $name --network pairnet
      lxc exec $name -- sh -c "echo $name >/tmp/index.html; httpd -h /tmp -p 8080"
    done`);
});

test.afterEach(() => {
  sh("lxc delete --force left right; lxc network delete pairnet");
});

test("a load balancer is created, avoids a failed backend, is changed and deleted", async ({
  page,
}) => {
  const backend = (name: string): Locator => card(page, "Backends").getByRole("row", { name });
  await visit(page, "load-balancers");

  const dialog = await begin(page, "Create load balancer", {
    Address: "10.0.0",
    Network: "pairnet",
  });
  await dialog.getByLabel("left").check();
  await dialog.getByLabel("right").check();
  await fill(dialog, { "Public ports": "80", "Port in the backend": "8080" });
  await button(dialog, "Create").click();
  await expect(dialog.getByLabel("Address", { exact: true })).toHaveAttribute(
    "aria-invalid",
    "true",
  );
  await fill(dialog, { Address: ADDRESS });
  await inspect(page, "create-balancer");
  await submit(dialog);
  await expectResponse(ADDRESS, "left");
  await expectResponse(ADDRESS, "right");
  await expect(row(page, ADDRESS)).toContainText(/TCP 80left, rightNow on node\d/);
  await inspect(page, "balancers");

  await link(page, ADDRESS).click();
  await addKey(page, "healthcheck.interval", "1");
  await save(page);
  sh("lxc exec left -- killall httpd");
  await expect(backend("left")).toContainText("Fails on port 8080");
  await expect(backend("right")).toContainText("In service");
  await inspect(page, "balancer");

  await act(backend("right"), "Change", { Name: "spare" });
  await expect(row(page, "TCP 80")).toContainText("left, spare");
  await act(backend("left"), "Remove");
  await expect(backend("left")).toBeHidden();
  await act(row(page, "TCP 80"), "Change", { "Public ports": "81" });
  await expectResponse(`${ADDRESS}:81`, "right");
  await expectResponse(ADDRESS, "unreachable");

  await expect(row(page, "TCP 81")).toBeVisible();
  const last = await begin(backend("spare"), "Remove");
  await expect(last).toContainText("also removes the ports that have no other backend: TCP 81");
  await submit(last);
  await expect(page.getByText("No backends")).toBeVisible();
  await act(page, "Add backend", { Instance: "right", "Port in the backend": "8080" });
  await act(page, "Add port", { "Public ports": "80" });
  await expectResponse(ADDRESS, "right");

  await act(page, "Delete");
  await expect(page.getByText("No load balancers yet")).toBeVisible();
  await expectResponse(ADDRESS, "unreachable");
});
