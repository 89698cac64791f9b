import { expect } from "@playwright/test";
import {
  act,
  begin,
  button,
  card,
  expectResponse,
  fill,
  inspect,
  link,
  row,
  SLOW,
  sh,
  submit,
  test,
  visit,
} from "../support";

const FLOATING = "10.0.0.61";

/** Launches a container that answers with its name on the ports 80 and 81. */
function launchServer(name: string, options = ""): void {
  sh(`
    lxc launch demo:busybox ${name} --network shopnet --target node3 ${options}
    lxc exec ${name} -- sh -c 'echo ${name} >/tmp/index.html; httpd -h /tmp; httpd -h /tmp -p 81'`);
}

function createNetwork(): void {
  sh("lxc network create shopnet ipv4.address=10.72.0.1/24 ipv4.nat=true");
}

test.afterEach(() => {
  sh(`
    for name in shop blog; do lxc delete -f $name || true; done
    lxc network delete shopnet || true
    for name in shop-web instance-shop; do lxc network acl delete $name || true; done`);
});

test("a network with a subnet has NAT, and a failed creation leaves nothing behind", async ({
  page,
}) => {
  await visit(page, "networks");
  const dialog = await begin(page, "Create network", {
    Name: "shopnet",
    Type: "macvlan",
    "Parent interface": "no/such",
  });
  const fails = async (): Promise<void> => {
    await button(dialog, "Create").click();
    await expect(dialog.getByRole("alert")).toBeVisible();
    expect(sh("lxc network list")).not.toContain("shopnet");
  };
  await fails();
  await fill(dialog, { Type: "physical", "Parent interface": "missing0" });
  await fails();
  await fill(dialog, { Type: "bridge", "IPv4 address": "10.72.0.1" });
  await fails();
  await expect(dialog.getByLabel("IPv4 address")).toHaveAttribute("aria-invalid", "true");
  await inspect(page, "create-network");

  await fill(dialog, { "IPv4 address": " 10.72.0.1/24 " });
  await submit(dialog);
  expect(sh("lxc network get shopnet ipv4.nat")).toBe("true");
  launchServer("shop");
  await expect
    .poll(() => sh("lxc exec shop -- ping -c 1 -W 1 10.0.0.250 || true"))
    .toContain("1 packets received");

  const again = await begin(page, "Create network", { Name: "shopnet" });
  await button(again, "Create").click();
  await expect(again.getByLabel("Name")).toHaveAccessibleDescription(/already exists/);
  expect(sh("lxc network get shopnet ipv4.address")).toBe("10.72.0.1/24");
});

test("a port is published on the address of the host", async ({ page }) => {
  createNetwork();
  launchServer("shop");
  await visit(page, "instances/shop/resources");
  await act(page, "Publish port", { "Port in the instance": "80", "Public port": "8061" });
  await expectResponse("10.0.0.3:8061", "shop");
  expect(sh("lxc config device get shop tcp-8061 publish")).toBe("true");

  const port = row(page, "10.0.0.3:8061");
  await expect(port).toContainText("All addresses of its host");
  await expect(port).toContainText("NoThe address belongs to node3");
  await act(port, "Remove");
  await expectResponse("10.0.0.3:8061", "unreachable");
});

test("a port of a VM on the address of its host leaves no forward behind", async ({ page }) => {
  createNetwork();
  sh("lxc init --empty --vm shop --network shopnet --target node3");
  await visit(page, "instances/shop/resources");
  await act(page, "Publish port", { "Port in the instance": "22", "Public port": "2261" });
  const forward = JSON.parse(sh("lxc query /1.0/networks/shopnet/forwards/10.0.0.3"));
  expect(forward).toMatchObject({
    location: "node3",
    ports: [
      {
        listen_port: "2261",
        target_port: "22",
        target_address: sh("lxc config get shop volatile.eth0.ipv4.address"),
      },
    ],
  });

  await act(row(page, "10.0.0.3:2261"), "Remove");
  expect(sh("lxc network forward list shopnet -f csv")).toBe("");
});

test("ports of floating addresses carry traffic, and say whether they survive", async ({
  page,
}) => {
  createNetwork();
  launchServer("shop", "-c replicas.count=1");
  launchServer("blog");
  await visit(page, "networks");
  await link(page, "Published ports").click();

  const address = await begin(page, "Add floating address", {
    Address: "10.0.0.250",
    Network: "shopnet",
  });
  await button(address, "Add").click();
  await expect(address.getByLabel("Address", { exact: true })).toHaveAccessibleDescription(
    /is in use/,
  );
  await fill(address, { Address: FLOATING });
  await submit(address);
  await expect(row(page, FLOATING)).toContainText(/node\d/);

  await act(page, "Publish port", { Instance: "shop", "Port in the instance": "80" });
  await expectResponse(FLOATING, "shop");
  // A dialog keeps the ports that the page shows when it opens.
  await expect(row(page, `${FLOATING}:80`)).toBeVisible();

  const dialog = await begin(page, "Publish port", {
    Instance: "blog",
    "Port in the instance": "80",
  });
  await expect(dialog.getByLabel("Public port")).toHaveAccessibleDescription(
    /already publishes 80/,
  );
  await fill(dialog, { "Reachable at": "New floating address", Address: "10.0.0.62" });
  await inspect(page, "publish");
  await submit(dialog);
  await expectResponse("10.0.0.62", "blog");

  await expect(row(page, `${FLOATING}:80`)).toContainText("Yes", SLOW);
  await expect(row(page, "10.0.0.62:80")).toContainText("blog has no automatic failover");
  await inspect(page, "ports");

  await act(row(page, `${FLOATING}:80`), "Remove");
  await expectResponse(FLOATING, "unreachable");
  await act(row(page, "10.0.0.62"), "Remove");
  await expectResponse("10.0.0.62", "unreachable");
});

/** Publishes the ports 80 and 81 of `shop`, and port 81 of `blog` as 82. */
function publishServers(): void {
  createNetwork();
  launchServer("shop");
  launchServer("blog");
  sh(`
    address() { lxc config get $1 volatile.eth0.ipv4.address; }
    lxc network forward create shopnet ${FLOATING} floating=true target_address=$(address shop)
    lxc network forward port add shopnet ${FLOATING} tcp 82 $(address blog) 81`);
}

test("the dialogs name the target that receives all other ports", async ({ page }) => {
  publishServers();
  await visit(page, "ports");

  const removal = await begin(row(page, `${FLOATING}:82`), "Remove");
  await expect(removal).toContainText("The port stays open and then leads to shop");
  await submit(removal);

  const dialog = await begin(page, "Publish port", {
    Instance: "blog",
    "Port in the instance": "80",
  });
  await expect(dialog).toContainText("This takes the port from shop");
  await expectResponse(FLOATING, "shop");
  await submit(dialog);
  await expectResponse(FLOATING, "blog");
});

test("a rule set filters the traffic of a network", async ({ page }) => {
  publishServers();
  await expectResponse(`${FLOATING}:81`, "shop");
  await visit(page, "firewall");
  await act(page, "Create rule set", { Name: "shop-web", Description: "Web servers" });
  await link(page, "shop-web").click();

  const rule = await begin(page, "Add rule", { Ports: "80, 443", "From addresses": "the office" });
  await button(rule, "Add").click();
  await expect(rule.getByLabel("From addresses")).toHaveAttribute("aria-invalid", "true");
  await inspect(page, "rule");
  await fill(rule, { "From addresses": "10.0.0.0/24" });
  await submit(rule);

  const dialog = await begin(page, "Apply", { "Apply to": "Network shopnet" });
  await expect(dialog).toContainText(
    "incoming traffic is rejected and outgoing traffic is allowed",
  );
  await inspect(page, "apply");
  await submit(dialog);
  await expectResponse(`${FLOATING}:81`, "unreachable");
  await expectResponse(FLOATING, "shop");
  expect(sh("lxc exec shop -- ping -c 1 10.0.0.250")).toContain("1 packets received");
  await inspect(page, "rule-set");

  const change = await begin(card(page, "Rules"), "Change", { Ports: "81" });
  sh("lxc network acl rule add shop-web ingress action=allow protocol=icmp4");
  await submit(change);
  await expectResponse(`${FLOATING}:81`, "shop");
  await expectResponse(FLOATING, "unreachable");
  await act(row(page, "Incoming: ICMP (ping)"), "Remove");
  expect(sh("lxc network acl show shop-web")).not.toContain("icmp4");

  await act(card(page, "Applies to"), "Remove");
  await expectResponse(FLOATING, "shop");
  expect(sh("lxc network show shopnet")).not.toContain("security.acls");
  await act(page, "Delete");
  expect(sh("lxc network acl list")).not.toContain("shop-web");
});

test("the rules of an instance leave its neighbours alone", async ({ page }) => {
  publishServers();
  await expectResponse(`${FLOATING}:81`, "shop");
  await visit(page, "instances/shop/resources");

  const dialog = await begin(page, "Add rule", { Action: "Reject", Ports: "80" });
  await dialog.getByLabel("Match all ports except these").check();

  // The steps before a rejected rule change no traffic, and another attempt continues after them.
  await fill(dialog, { "From addresses": "nowhere" });
  await button(dialog, "Add").click();
  await expect(dialog.getByLabel("From addresses")).toHaveAttribute("aria-invalid", "true");
  expect(sh("lxc network get shopnet security.acls")).toBe("instance-shop");
  await expectResponse(`${FLOATING}:81`, "shop");
  await fill(dialog, { "From addresses": "" });
  await expect(dialog).toContainText("Traffic that no rule matches is allowed.");
  await submit(dialog);
  await expectResponse(`${FLOATING}:81`, "unreachable");
  await expectResponse(FLOATING, "shop");
  await expectResponse(`${FLOATING}:82`, "blog");
  await inspect(page, "resources");

  await act(row(page, "Incoming: TCP except 80"), "Remove");
  await expectResponse(`${FLOATING}:81`, "shop");

  await act(page, "Allow only some ports", { "Open TCP ports": "22, 81" });
  await expect(row(page, "Incoming: UDP")).toContainText("Reject");
  await expectResponse(FLOATING, "unreachable");
  await expectResponse(`${FLOATING}:81`, "shop");
  expect(sh("lxc exec shop -- nslookup -type=a blog.lxd")).toContain("Name:");
});
