import { expect } from "@playwright/test";
import { DEMO_SERVER } from "../catalog";
import { act, begin, fill, inspect, link, row, save, sh, submit, test, visit } from "../support";

test.afterEach(() => {
  sh(`lxc delete --force rooted || true
      lxc storage volume delete fast rooted-data || true
      lxc storage delete fast || true`);
});

test("a btrfs pool in a file enforces the size of a volume, grows, and is deleted", async ({
  page,
}) => {
  await visit(page, "pools");
  await act(page, "Create pool", { Name: "fast", Driver: "btrfs", Size: "1" });
  await expect(row(page, "fast")).toContainText("btrfs");
  const file = sh("lxc storage get fast source --target node3");
  expect(sh(`stat -c %s ${file}`)).toBe(String(2 ** 30));

  await visit(page, "instances");
  const launch = await begin(page, "Launch instance", {
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "busybox",
    Name: "rooted",
    Member: "node3",
  });
  await launch.getByText("Storage, network and profiles").click();
  await fill(launch, { "Storage pool": "fast" });
  await submit(launch);
  expect(sh("lxc exec rooted -- cat /proc/mounts")).toMatch(/ \/ btrfs /);

  const fills = (): string =>
    sh(`lxc exec rooted -- dd if=/dev/urandom of=/mnt/data/file bs=1M count=32 conv=fsync &&
        echo fits || echo full`);
  await visit(page, "instances/rooted/resources");
  await act(page, "Add disk", { "Unit of Size": "MiB", Size: "16" });
  expect(fills()).toBe("full");
  await act(row(page, "rooted-data"), "Resize", { Size: "128" });
  expect(fills()).toBe("fits");

  await visit(page, "pools/fast?target=node3");
  await expect(page.getByLabel("Unit of size")).toHaveValue("GiB");
  await fill(page, { size: "2" });
  await save(page);
  expect(sh(`stat -c %s ${file}`)).toBe(String(2 ** 31));
  await inspect(page, "btrfs-pool");

  sh("lxc delete --force rooted; lxc storage volume delete fast rooted-data");
  await act(page, "Delete");
  await expect(link(page, "local")).toBeVisible();
  expect(sh(`test -e ${file} || echo gone`)).toBe("gone");
});
