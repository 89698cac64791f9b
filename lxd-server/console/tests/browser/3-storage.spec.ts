import { expect } from "@playwright/test";
import { DEMO_SERVER, interceptCatalogs } from "../catalog";
import { createDisk, createFile } from "../files";
import {
  act,
  begin,
  button,
  fill,
  inspect,
  link,
  row,
  sh,
  submit,
  submitAndClose,
  test,
  visit,
} from "../support";

const MEMBERS = ["node1", "node2", "node3"];

test("a pool with a wrong source leaves nothing behind, and is corrected in its dialog", async ({
  page,
}) => {
  const folder = `${process.env.DEMO_FOLDER}/sources`;
  sh(`mkdir ${folder}; cd ${folder}; mkdir ${MEMBERS.join(" ")}`);
  await visit(page, "pools");
  const dialog = await begin(page, "Create pool", { Name: "sourced", Driver: "dir" });
  await dialog.getByLabel("different sources").check();
  for (const member of MEMBERS) {
    await fill(dialog, { [`Source on ${member}`]: `${folder}/${member}` });
  }

  // One of these members serves the console, and fails in another way than the others.
  for (const member of MEMBERS) {
    const source = dialog.getByLabel(`Source on ${member}`);
    await source.fill(`${folder}/wrong-${member}`);
    await button(dialog, "Create").click();
    await expect(source).toHaveAccessibleDescription(
      new RegExp(`^((Member )?${member}: )?Source path .* doesn't exist`),
    );
    await expect(dialog.getByRole("alert")).toHaveCount(1);
    expect(sh("lxc storage list -f csv; lxc warning list -f csv")).not.toContain("sourced");
    await source.fill(` ${folder}/${member} `);
  }

  await inspect(page, "pool-sources");
  await submit(dialog);
  await expect(row(page, "sourced")).toContainText("Created");
  expect(MEMBERS.map((member) => sh(`lxc storage get sourced source --target ${member}`))).toEqual(
    MEMBERS.map((member) => `${folder}/${member}`),
  );
  sh(`lxc storage delete sourced; rm -r ${folder}`);
});

test("a failed creation does not delete the pending pool of someone else", async ({ page }) => {
  sh("lxc storage create halfway dir --target node3");
  await visit(page, "pools");
  const dialog = await begin(page, "Create pool", { Name: "halfway", Driver: "dir" });
  await button(dialog, "Create").click();

  await expect(dialog.getByLabel("Name")).toHaveAccessibleDescription(/already exists/);
  expect(sh("lxc storage show halfway")).toContain("status: Pending");
  sh("lxc storage delete halfway");
});

test("a disk is uploaded with progress, and grows", async ({ page }) => {
  await visit(page, "volumes");
  const dialog = await begin(page, "Upload ISO or disk", {
    "Storage pool": "local",
    Member: "node2",
  });
  await dialog
    .getByLabel("File", { exact: true })
    .setInputFiles(createFile("junk.vhd", 'head -c 4M /dev/urandom >"$1"'));

  const session = await page.context().newCDPSession(page);
  const limit = (uploadThroughput: number): Promise<unknown> =>
    session.send("Network.emulateNetworkConditions", {
      offline: false,
      latency: 0,
      downloadThroughput: -1,
      uploadThroughput,
    });
  await session.send("Network.enable");
  await limit(500_000);
  await button(dialog, "Upload").click();
  await expect(dialog).toContainText(/Uploading: \d+% of 4 MiB/);
  await limit(-1);
  await expect(dialog.getByLabel("File", { exact: true })).toHaveAttribute("aria-invalid", "true");
  expect(sh("lxc storage volume list local -f csv")).not.toContain("junk");

  await dialog.getByLabel("File", { exact: true }).setInputFiles(createDisk("Archive.qcow2"));
  await expect(dialog.getByRole("figure")).toContainText("Archive.qcow2");
  await submit(dialog);
  await expect(row(page, "archive")).toContainText(/node2Disk16 MiB/);

  await link(page, "archive").click();
  const growth = await begin(page, "Change size", { Size: "8", "Unit of Size": "MiB" });
  await expect(growth.getByRole("alert")).toContainText("can only grow");
  await fill(growth, { Size: "48" });
  await submit(growth);
  expect(sh("lxc storage volume get local archive size")).toBe("48MiB");
  sh("lxc storage volume delete local archive");
});

test("a snapshot of a volume is created, restored and deleted", async ({ page }) => {
  await visit(page, "volumes");
  await act(page, "Create volume", { Name: "notes", "Storage pool": "local", Member: "node2" });
  sh(`lxc launch -q demo:busybox notary --target node2
      lxc storage volume attach local notes notary /notes
      lxc exec notary -- sh -c 'echo first >/notes/text'`);

  await link(page, "notes").click();
  await act(page, "Create snapshot", { Name: "monday" });
  sh("lxc exec notary -- rm /notes/text; lxc stop --force notary");
  await inspect(page, "volume-snapshots");
  await act(row(page, "monday"), "Restore");
  expect(sh("lxc start notary; lxc exec notary -- cat /notes/text")).toBe("first");

  await act(row(page, "monday"), "Delete");
  expect(sh("lxc storage volume list local -f csv")).not.toContain("notes/monday");
  sh("lxc delete --force notary; lxc storage volume delete local notes");
});

test("the snapshot of an instance includes its volume, whose restore is a choice", async ({
  page,
}) => {
  const write = (text: string): string => sh(`lxc exec clerk -- sh -c 'echo ${text} >/srv/text'`);
  const read = (): string => sh("lxc exec clerk -- cat /srv/text");
  sh(`lxc launch -q demo:busybox clerk --target node2
      lxc storage volume create local files --target node2
      lxc storage volume attach local files clerk /srv`);
  write("first");

  await visit(page, "instances/clerk/snapshots");
  await act(page, "Create snapshot", { Name: "monday" });
  write("second");

  const dialog = await begin(row(page, "monday"), "Restore");
  await expect(button(dialog, "Restore")).toBeDisabled();
  await fill(dialog, { Volumes: "Keep their present contents" });
  await submit(dialog);
  expect(read()).toBe("second");
  await act(row(page, "monday"), "Restore", { Volumes: "Restore them too" });
  expect(read()).toBe("first");

  await act(row(page, "monday"), "Delete");
  expect(sh("lxc storage volume list local -f csv")).not.toContain("files/monday");
  sh("lxc delete --force clerk; lxc storage volume delete local files");
});

test("a new project with limits launches an instance at once", async ({ page }) => {
  await interceptCatalogs(page);
  await visit(page, "projects");
  const dialog = await begin(page, "Create project", { Name: "limited" });
  await dialog.getByText("Limits", { exact: true }).click();
  await fill(dialog, {
    Instances: "1",
    "Processor cores in total": "4",
    "Memory in total": "0.5",
    "Disk space in total": "50",
  });
  await expect(dialog.getByRole("alert")).toHaveText("This is more than the total.");
  await fill(dialog, { "Memory of a new instance": "0.25" });
  await inspect(page, "new-project");
  await submit(dialog);

  await visit(page, "instances");
  await act(page, "Launch instance", {
    Project: "limited",
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "busybox",
  });
  const columns = "s,limits.memory,devices:root.size,devices:eth0.network";
  expect(sh(`lxc list --project limited -f csv -c ${columns}`)).toBe("RUNNING,256MiB,10GiB,lxdbr0");
  expect(() => sh("lxc init --empty second --project limited")).toThrow(
    /maximum number of instances/,
  );
  sh("lxc project delete limited --force");
});

test("a project is complete although its tab closes after the first request", async ({ page }) => {
  await visit(page, "projects");
  const dialog = await begin(page, "Create project", { Name: "whole" });
  await dialog.getByText("Limits", { exact: true }).click();
  await fill(dialog, { "Memory in total": "4" });
  await submitAndClose(dialog);

  await expect.poll(() => sh("lxc project list -f csv")).toContain("whole");
  expect(sh("lxc profile device get default root pool --project whole")).toBe("local");
  expect(sh("lxc profile get default limits.memory --project whole")).toBe("1GiB");
  sh("lxc project delete whole");
});

test("a pool is complete although its tab closes after the first request", async ({ page }) => {
  await visit(page, "pools");
  await submitAndClose(await begin(page, "Create pool", { Name: "whole", Driver: "dir" }));

  await expect.poll(() => sh("lxc storage show whole || true")).toContain("status: Created");
  sh("lxc storage delete whole");
});
