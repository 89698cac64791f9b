import { expect } from "@playwright/test";
import {
  act,
  begin,
  button,
  card,
  fill,
  inspect,
  loaded,
  row,
  SLOW,
  sh,
  submit,
  test,
  visit,
  watchFailures,
} from "../support";

test.afterEach(() => {
  sh(`
    lxc delete -f gear || true
    lxc delete -f gear-twin || true
    lxc delete -f gear --project gear || true
    lxc storage volume delete local gear-data --project gear || true
    lxc auth identity delete bearer/gear || true
    lxc auth group delete gear || true
    for volume in gear-data gear-near gear-far gear-cd; do lxc storage volume delete local $volume || true; done
    lxc profile delete gear || true
    lxc project delete gear || true
    lxc network delete gearnet || true`);
});

test("CPUs and memory are changed, and return to those of the profile", async ({ page }) => {
  sh(
    "lxc profile create gear; lxc profile set gear limits.memory=256MiB; lxc launch demo:busybox gear -p default -p gear --target node3",
  );
  await visit(page, "instances/gear/resources");
  const limits = card(page, "CPU and memory");
  await expect(limits).toContainText("256 MiBFrom profile gear");

  const dialog = await begin(limits, "Change", { CPUs: "1", "Unit of Memory": "MiB", Memory: "1" });
  await expect(dialog).toContainText(/node3 has \d+ CPUs?\./);
  await button(dialog, "Save").click();
  await expect(dialog.getByLabel("Memory", { exact: true })).toHaveAttribute(
    "aria-invalid",
    "true",
  );
  await inspect(page, "limits");

  sh("lxc config set gear user.concurrent=yes");
  await fill(dialog, { Memory: "512" });
  await submit(dialog);
  expect(sh("lxc list gear -f csv -c limits.cpu,limits.memory,user.concurrent")).toBe(
    "1,512MiB,yes",
  );
  expect(sh("lxc exec gear -- nproc")).toBe("1");

  await expect(limits).toContainText("512 MiB");
  await act(limits, "Change", { Memory: "" });
  expect(sh("lxc config get gear limits.memory --expanded")).toBe("256MiB");
});

test("an inherited root disk grows, and volumes are added, grown and detached", async ({
  page,
}) => {
  sh(`
    lxc launch demo:busybox gear --target node3
    lxc storage volume create local gear-far --target node2
    lxc storage volume create local gear-near --target node3`);
  await visit(page, "instances/gear/resources");
  await expect(row(page, "Root disk")).toContainText("From profile default");
  await act(row(page, "Root disk"), "Resize", { Size: "3" });
  expect(sh("lxc config device get gear root size")).toBe("3GiB");
  expect(sh("lxc profile device get default root size")).toBe("");

  const failing = await begin(page, "Add disk", { Size: "1", "Mount at": "/bin/busybox/below" });
  await button(failing, "Add").click();
  await expect(failing.getByRole("alert")).toBeVisible();
  await expect(failing).toContainText("The empty volume gear-data exists");
  expect(sh("lxc config device list gear")).toBe("root");
  await fill(failing, { "Mount at": " /srv " });
  await submit(failing);
  expect(sh("lxc exec gear -- cat /proc/mounts")).toContain(" /srv ");

  await act(row(page, "gear-data"), "Resize", { Size: "2" });
  expect(sh("lxc storage volume get local gear-data size")).toBe("2GiB");

  const dialog = await begin(page, "Add disk", {
    Source: "Existing volume",
    Volume: "gear-far (pool local, on node2)",
  });
  await expect(dialog.getByRole("alert")).toContainText("is on node2, and gear is on node3");
  await expect(button(dialog, "Add")).toBeDisabled();
  await inspect(page, "add-disk");
  await fill(dialog, { Volume: "gear-near (pool local)" });
  await submit(dialog);
  expect(sh("lxc exec gear -- cat /proc/mounts")).toContain(" /mnt/data ");

  const second = await begin(page, "Add disk", { "Mount at": "/mnt/data/" });
  await expect(second.getByLabel("Mount at")).toHaveAccessibleDescription(/gear-near is already/);
  await button(second, "Add").click();
  await button(second, "Cancel").click();
  expect(sh("lxc storage volume list local")).not.toContain("gear-data-2");

  await act(row(page, "gear-data"), "Detach");
  expect(sh("lxc exec gear -- cat /proc/mounts")).not.toContain(" /srv ");
  expect(sh("lxc storage volume list local")).toContain("gear-data");
});

test("a VM gets a block disk that cannot shrink, and an ISO of another member", async ({
  page,
}) => {
  sh(`
    lxc init --empty --vm gear --target node3
    head -c 65536 /dev/zero >/tmp/gear.iso
    lxc storage volume import local /tmp/gear.iso gear-cd --type iso --target node2
    rm /tmp/gear.iso`);
  await visit(page, "instances/gear/resources");
  await act(page, "Add disk", { Size: "2" });
  expect(sh("lxc storage volume show local gear-data")).toContain("content_type: block");

  const resize = await begin(row(page, "Root disk"), "Resize", { Size: "1" });
  await expect(resize.getByRole("alert")).toContainText("cannot shrink");
  await fill(resize, { Size: "12" });
  await submit(resize);
  expect(sh("lxc config get gear volatile.disk_size")).toMatch(/^(12GiB|12884901888)$/);

  const dialog = await begin(page, "Add disk", {
    Source: "ISO",
    Volume: "gear-cd (pool local, on node2)",
  });
  await dialog.getByLabel("Boot from this ISO").check();
  await submit(dialog);
  expect(sh("lxc config device get gear gear-cd boot.priority")).toBe("10");
  await expect(row(page, "gear-cd")).toContainText("ISO");
  await inspect(page, "vm-resources");
});

test("a running VM shows the changes that wait for its next start", async ({ page }) => {
  sh("lxc init --empty --vm gear -c limits.memory=256MiB -c boot.mode=bios; lxc start gear");
  await visit(page, "instances/gear/resources");
  await act(card(page, "CPU and memory"), "Change", { Memory: "128" });
  await expect(page.getByText("wait for the next start of the VM: memory")).toBeVisible(SLOW);
  expect(sh("lxc info gear")).toContain("Pending until the next start: limits.memory");
});

test("NICs are added, changed and removed in another project", async ({ page }) => {
  sh(`
    lxc network create gearnet ipv4.address=10.71.0.1/24 ipv6.address=none
    lxc project create gear -c features.profiles=false -c features.images=false
    lxc launch demo:busybox gear --project gear`);
  const links = (): string => sh("lxc exec gear --project gear -- ls /sys/class/net");
  await visit(page, "instances/gear/resources?project=gear");

  const dialog = await begin(page, "Add interface", {
    Network: "gearnet",
    "Fixed IPv4 address": "10.99.0.9",
  });
  await button(dialog, "Add").click();
  await expect(dialog.getByLabel("Fixed IPv4 address")).toHaveAccessibleDescription(/10\.99\.0\.9/);
  await fill(dialog, { "Fixed IPv4 address": " 10.71.0.9 " });
  await submit(dialog);
  expect(links()).toContain("eth1");

  await act(row(page, "eth1"), "Change", { "Fixed IPv4 address": "10.71.0.10" });
  expect(sh("lxc network list-leases gearnet --project gear")).toContain("10.71.0.10");
  await expect(row(page, "eth1")).toContainText("10.71.0.10");

  await act(row(page, "eth1"), "Remove");
  await act(row(page, "eth0"), "Remove");
  expect(links()).not.toContain("eth");
  await expect(page.getByText("Not connected to a network")).toBeVisible();

  await act(page, "Add interface", { Network: "lxdbr0" });
  expect(links()).toContain("eth0");
});

test("a NIC of a Fan keeps the fixed address that its form hides", async ({ page }) => {
  sh(`
    lxc network create gearnet bridge.mode=fan fan.underlay_subnet=10.0.0.0/24
    lxc init --empty gear --network gearnet -d eth0,ipv4.address=240.3.0.9`);
  await visit(page, "instances/gear/resources");

  const dialog = await begin(row(page, "eth0"), "Change");
  await expect(dialog.getByLabel("Network")).toHaveValue("gearnet");
  await expect(dialog).not.toContainText("ipv4.address=");
  await expect(button(dialog, "Save")).toBeDisabled();
});

test("a disk that would prevent a failover says so before it is added", async ({ page }) => {
  sh(`
    lxc init --empty gear -c replicas.count=1 --target node3
    lxc init --empty gear-twin --target node3
    lxc storage volume create local gear-near --target node3
    lxc storage volume attach local gear-near gear-twin /srv`);
  await visit(page, "instances/gear/resources");

  const dialog = await begin(page, "Add disk", {
    Source: "Existing volume",
    Volume: "gear-near (pool local)",
  });
  await expect(dialog).toContainText("It can no longer fail over");
});

test("the actions follow the permissions, without failed requests", async ({ page }) => {
  const token = sh(`
    lxc -q project create gear --storage local --network lxdbr0
    lxc -q init --empty gear --project gear
    lxc -q auth group create gear
    lxc -q auth identity create bearer/gear --group gear
    lxc -q auth group permission add gear instance gear user project=gear
    lxc -q auth identity token issue bearer/gear`);
  await button(page, "Log out").click();
  await page.getByText("Use a bearer token").click();
  await fill(page, { "Bearer token": token });
  await button(page, "Log in with token").click();
  await expect(button(page, "Log out")).toBeVisible();

  const failures = watchFailures(page);
  const visitAll = async (): Promise<void> => {
    for (const path of ["ports", "firewall", "instances/gear/resources?project=gear"]) {
      await visit(page, path);
      await loaded(page);
    }
    await expect(row(page, "eth0")).toBeVisible();
  };
  await visitAll();
  await expect(
    page.getByRole("region").getByRole("button", { name: /^(Add|Change|Publish|Re)/ }),
  ).toHaveCount(0);

  sh("lxc auth group permission add gear server viewer");
  await visitAll();
  await expect(
    page.getByRole("region").getByRole("button", { name: /^(Add|Change|Publish|Re)/ }),
  ).toHaveCount(0);

  sh(
    "lxc auth group permission remove gear server viewer; lxc auth group permission add gear project gear operator",
  );
  await visitAll();
  await act(card(page, "CPU and memory"), "Change", { CPUs: "1" });
  await act(page, "Add disk");
  await expect(button(page, "Publish port")).toBeHidden();

  sh("lxc project set gear restricted.devices.proxy=allow");
  await act(page, "Publish port", { "Port in the instance": "8062" });
  expect(sh("lxc config device list gear --project gear")).toBe("gear-data\ntcp-8062");
  await expect(button(page, "Add rule")).toBeHidden();
  expect(failures).toEqual([]);
});
