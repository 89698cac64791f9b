// Virtual machines that boot, in an emulator if the host has no KVM.

import { readFileSync } from "node:fs";
import { expect } from "@playwright/test";
import { DEMO_SERVER } from "../catalog";
import { createKey } from "../files";
import { act, begin, demo, fill, row, SLOW, sh, submit, test, visit } from "../support";

const PROJECT = "machines";

function lxc(words: string): string {
  return sh(`lxc --project ${PROJECT} ${words}`);
}

/** Returns the output of a script in the guest, which is empty until its agent runs. */
function guest(script: string): string {
  return lxc(`exec guest -- sh -c '${script}' 2>/dev/null || true`);
}

test.beforeEach(async ({ page }) => {
  sh(`lxc project create ${PROJECT} --storage local --network lxdbr0`);
  await visit(page, "instances");
});

test.afterEach(() => {
  sh(`lxc project delete ${PROJECT} --force`);
});

test("a machine is launched, gets a disk while it runs, and returns to a snapshot", async ({
  page,
}) => {
  demo("image", "vm");
  const dialog = await begin(page, "Launch instance", {
    Project: PROJECT,
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "vm",
    Name: "guest",
  });
  await dialog.getByRole("radio", { name: /^Vm / }).check();
  await submit(dialog);
  await expect.poll(() => guest("echo first >/note; sync; cat /note"), SLOW).toBe("first");

  await visit(page, `instances/guest/snapshots?project=${PROJECT}`);
  await act(page, "Create snapshot", { Name: "monday" });
  expect(guest("echo second >/note; sync; cat /note")).toBe("second");
  await act(row(page, "monday"), "Restore");
  await expect.poll(() => guest("cat /note"), SLOW).toBe("first");

  await visit(page, `instances/guest/resources?project=${PROJECT}`);
  await act(page, "Add disk", { Size: "2" });
  await expect.poll(() => guest("cat /sys/block/sdb/size"), SLOW).toBe(String(2 ** 31 / 512));
});

test("cloud-init installs the SSH key and applies the data of the launch form", async ({
  page,
}) => {
  // The first run builds the image.
  test.slow();
  demo("image", "debian-vm");
  const key = readFileSync(`${createKey("ann")}.pub`, "utf8").trim();

  const dialog = await begin(page, "Launch instance", {
    Project: PROJECT,
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "debian-vm",
    Name: "guest",
  });
  await dialog.getByText("SSH keys and cloud-init", { exact: true }).click();
  await fill(dialog, {
    "Public SSH key": key,
    "Log in as": "ann",
    "cloud-init data": "#cloud-config\nwrite_files: [{path: /greeting, content: hello}]",
  });
  await submit(dialog);

  await expect.poll(() => guest("cat ~ann/.ssh/authorized_keys"), SLOW).toBe(key);
  expect(guest("stat -c %U:%a ~ann/.ssh/authorized_keys")).toBe("ann:600");
  expect(guest("cat /greeting")).toBe("hello");
});
