import { readFileSync } from "node:fs";
import { expect, type Locator, type Page } from "@playwright/test";
import { DEMO_SERVER, interceptCatalogs } from "../catalog";
import { createDisk, createFile, createIso, createKey, createOva } from "../files";
import {
  act,
  begin,
  button,
  demo,
  fill,
  heading,
  inspect,
  link,
  row,
  sh,
  submit,
  submitAndClose,
  test,
  visit,
  watchFailures,
} from "../support";

/** Each test works in this project, whose deletion removes its instances, images and volumes. */
const PROJECT = "launchpad";

function lxc(words: string): string {
  return sh(`lxc --project ${PROJECT} ${words}`);
}

function storeImage(): void {
  sh(`lxc image copy -q demo:busybox local: --alias tiny --target-project ${PROJECT}`);
}

function open(page: Page, action: string, fields: Record<string, string> = {}): Promise<Locator> {
  return begin(page, action, { Project: PROJECT, ...fields });
}

function field(dialog: Locator, label: string): Locator {
  return dialog.getByLabel(label, { exact: true });
}

function publicKey(name: string): string {
  return readFileSync(`${createKey(name)}.pub`, "utf8").trim();
}

test.beforeEach(async ({ page }) => {
  sh(`lxc project create ${PROJECT} --storage local --network lxdbr0`);
  await interceptCatalogs(page);
  await visit(page, "instances");
});

test.afterEach(() => {
  sh(`lxc project delete ${PROJECT} --force`);
});

test("an instance is launched from the catalogue of another server, which is remembered", async ({
  page,
}) => {
  sh(`lxc protect create launch-hourly snapshots.schedule=@hourly
      lxc network create launch0 ipv6.address=none`);
  const dialog = await open(page, "Launch instance", {
    Source: "Another server",
    Server: " 10.0.0.250/ ",
    Image: "BUSY 1",
    Name: " complete ",
    "Processor cores": "1",
    Memory: "0.5",
    "Disk size": "2",
    Member: "node2",
    "Protection policy": "launch-hourly",
  });
  await expect(dialog.getByRole("radio")).toHaveCount(1);
  await expect(field(dialog, "Member")).toContainText(/node3 \(.*iB memory and .*iB disk free\)/);
  await expect(field(dialog, "Member")).toHaveAccessibleDescription(/iB disk free/);
  await expect(field(dialog, "Protection policy")).toHaveAccessibleDescription(
    "Snapshots undo mistakes.",
  );
  await dialog.getByText("Storage, network and profiles").click();
  await expect(field(dialog, "Storage pool")).toContainText(/local \(.*iB free\)/);
  await fill(dialog, { Network: "launch0" });
  await submit(dialog);

  const columns =
    "sL,limits.cpu,limits.memory,protect.policy,devices:root.size,devices:eth0.network";
  expect(lxc(`list complete -f csv -c ${columns}`)).toBe(
    "RUNNING,node2,1,512MiB,launch-hourly,2GiB,launch0",
  );

  await page.reload();
  const again = await open(page, "Launch instance", { Source: DEMO_SERVER, Image: "busybox" });
  await expect(again.getByRole("radio")).toHaveCount(2);
  await expect(again.getByRole("radio", { name: /Stored/ })).toBeChecked();
  await inspect(page, "launch-catalogue");
  lxc("delete --force complete");
  sh("lxc network delete launch0; lxc protect delete launch-hourly");
});

test("a virtual machine is created in a project whose profile has no root disk", async ({
  page,
}) => {
  demo("image", "vm");
  lxc("profile device remove default root");
  const dialog = await open(page, "Launch instance", {
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "vm",
    Name: "machine",
    "Disk size": "1",
  });
  await dialog.getByRole("radio", { name: /^Vm / }).check();
  await expect(field(dialog, "Type")).toHaveValue("virtual-machine");
  await button(dialog, "Launch").click();
  await expect(field(dialog, "Storage pool")).toHaveAccessibleDescription(/Choose a pool/);

  await fill(dialog, { "Storage pool": "local" });
  await field(dialog, "Start the instance").uncheck();
  await submit(dialog);
  expect(lxc("list machine -f csv -c st,devices:root.size")).toBe("STOPPED,VIRTUAL-MACHINE,1GiB");
});

test("a slow or unreachable image server leaves the stored images usable", async ({ page }) => {
  storeImage();
  const dialog = await open(page, "Launch instance", { Source: "Ubuntu" });
  await expect(dialog).toContainText("cloud-images.ubuntu.com are not available");
  await expect(dialog.getByRole("radio", { name: /tiny/ })).toBeChecked();

  const asked = await interceptCatalogs(page, () => undefined);
  await fill(dialog, { Source: "Ubuntu Minimal" });
  await expect(dialog).toContainText("Loading the images of");
  await submit(dialog);
  expect(asked).toEqual(["https://cloud-images.ubuntu.com/minimal/releases"]);
  expect(lxc("list -f csv -c ns")).toMatch(/^busybox-\w{4},RUNNING$/);
});

test("a failed launch shows its error at the field, and leaves nothing behind", async ({
  page,
}) => {
  storeImage();
  lxc("init -q tiny taken");
  // The server only checks the requirements of an image at the start.
  lxc("image set-property tiny requirements.nesting true");
  lxc("profile create nested");
  lxc("profile set nested security.nesting=true");

  const dialog = await open(page, "Launch instance", { Name: "taken" });
  await expect(dialog.getByRole("radio", { name: /tiny/ })).toBeChecked();
  await button(dialog, "Launch").click();
  await expect(field(dialog, "Name")).toHaveAccessibleDescription(/already exists/);

  await fill(dialog, { Name: "mended", Memory: "1", "Unit of Memory": "MiB" });
  await button(dialog, "Launch").click();
  await expect(field(dialog, "Memory")).toHaveAccessibleDescription(/too low/);

  await fill(dialog, { Memory: "64" });
  await button(dialog, "Launch").click();
  await expect(dialog.getByRole("alert")).toContainText("nesting");
  expect(lxc("list -f csv -c n")).toBe("taken");

  await dialog.getByText("Storage, network and profiles").click();
  await field(dialog, "nested").check();
  await submit(dialog);
  expect(lxc("list mended -f csv -c s")).toBe("RUNNING");
});

test("an instance starts although its tab closes after the first request", async ({ page }) => {
  storeImage();
  const dialog = await open(page, "Launch instance", { Name: "alone" });
  await expect(dialog.getByRole("radio", { name: /tiny/ })).toBeChecked();
  await submitAndClose(dialog);
  await expect.poll(() => lxc("list alone -f csv -c s")).toBe("RUNNING");
});

test("SSH keys are checked, saved and given to cloud-init with its data", async ({ page }) => {
  storeImage();
  const keys = [publicKey("ann"), publicKey("bob")];
  const secret = readFileSync(createKey("secret"), "utf8");
  const bodies: string[] = [];
  page.on("request", (request) => bodies.push(request.postData() ?? ""));

  const dialog = await open(page, "Launch instance", { Name: "keyed" });
  await dialog.getByText("SSH keys and cloud-init", { exact: true }).click();
  await fill(dialog, { "Public SSH key": secret });
  await expect(field(dialog, "Public SSH key")).toHaveAccessibleDescription(/private key/);
  await dialog.getByText("SSH keys and cloud-init", { exact: true }).click();
  await button(dialog, "Launch").click();
  await expect(field(dialog, "Public SSH key")).toBeVisible();

  await fill(dialog, {
    "Public SSH key": `# Team\r\n${keys.join("\r\n")}\r\n`,
    "cloud-init data": "\n#cloud-config\npassword: hunter2",
  });
  await dialog.getByLabel("Save for other instances").check();
  await expect(dialog).toContainText("comes without cloud-init");
  await expect(dialog.getByRole("figure")).not.toContainText("hunter2");
  await submit(dialog);
  expect(bodies.join()).not.toContain(secret.split("\n")[1]);
  expect(lxc("config get keyed cloud-init.user-data")).toBe("#cloud-config\npassword: hunter2");
  expect(lxc("list keyed -f json").match(/busybox:ssh-[^"]*/g)).toEqual(
    expect.arrayContaining(keys.map((key) => `busybox:${key}`)),
  );

  const second = await open(page, "Launch instance", { Name: "reused" });
  await second.getByText("SSH keys and cloud-init", { exact: true }).click();
  await second.getByLabel(/^bob-laptop/).check();
  await fill(second, { "Log in as": "root" });
  await inspect(page, "launch-keys");
  await submit(second);
  expect(lxc("list reused -f json")).toContain(`root:${keys[1]}`);
  expect(lxc("list reused -f json")).not.toContain(keys[0]);

  await visit(page, `projects/${PROJECT}`);
  await act(page.getByRole("row", { name: /ann-laptop/ }), "Remove");
  await act(page, "Add SSH key", { "Public SSH key": publicKey("eve") });
  expect(sh(`lxc project show ${PROJECT}`).match(/user\.ssh-key\.[a-z]+/g)).toEqual([
    "user.ssh-key.bob",
    "user.ssh-key.eve",
  ]);
  expect(sh(`lxc project get ${PROJECT} features.images`)).toBe("true");
});

test("an operator who may not edit the project launches with a pasted key", async ({ page }) => {
  storeImage();
  const key = publicKey("operator");
  const token = sh(`lxc -q auth group create launchers
      lxc -q auth group permission add launchers project ${PROJECT} operator
      lxc -q auth identity create bearer/launcher --group launchers
      lxc -q auth identity token issue bearer/launcher`);
  await page.evaluate((value) => localStorage.setItem("lxd.token", value), token);
  await page.reload();
  const failures = watchFailures(page);
  const asked = await interceptCatalogs(page);

  const dialog = await begin(page, "Launch instance", { Name: "pasted" });
  await dialog.getByText("SSH keys and cloud-init", { exact: true }).click();
  await fill(dialog, { "Public SSH key": key });
  await expect(dialog.getByLabel("Save for other instances")).toBeHidden();
  await submit(dialog);
  expect(lxc("list pasted status=running -f json")).toContain(key);
  expect([...failures, ...asked]).toEqual([]);
  sh("lxc auth identity delete bearer/launcher; lxc auth group delete launchers");
});

test("the SSH keys and the cloud-init data of an instance are changed", async ({ page }) => {
  const key = publicKey("late");
  const shared = publicKey("shared");
  lxc(`profile set default cloud-init.ssh-keys.team="ops:${shared}"`);
  lxc("init -q --empty older -c image.os=Debian -c image.variant=cloud");
  await visit(page, `instances/older/resources?project=${PROJECT}`);
  const card = page.getByRole("region", { name: "SSH keys and cloud-init" });

  await act(card, "Add SSH key", { "Public SSH key": key });
  await act(card, "Edit cloud-init data", { "cloud-init data": "#cloud-config\npackages: [vim]" });
  expect(lxc("list older -f json")).toContain(`debian:${key}`);
  expect(lxc("config get older cloud-init.user-data")).toBe("#cloud-config\npackages: [vim]");
  await expect(card).toContainText("take effect at the next start");
  await inspect(page, "instance-keys");

  await act(row(page, "debian"), "Remove");
  await act(row(page, "ops"), "Remove");
  await expect(card).toContainText("No SSH keys");
  expect(lxc("config show older --expanded").match(/cloud-init\.ssh-keys.*/g)).toEqual([
    "cloud-init.ssh-keys.team: none",
  ]);
});

test("machines are created from an ISO, which is uploaded once", async ({ page }) => {
  lxc("init -q --empty taken");
  const dialog = await open(page, "Install from ISO", { Name: "taken", Member: "node2" });
  await field(dialog, "ISO file").setInputFiles(createIso("Setup 11.iso"));
  await dialog.getByRole("checkbox", { name: /^Windows/ }).check();
  await inspect(page, "install");
  await dialog.getByText("Storage, network and firmware").click();
  await field(dialog, "Start the instance").uncheck();
  await button(dialog, "Create").click();
  await expect(field(dialog, "Name")).toHaveAccessibleDescription(/already exists/);
  await expect(field(dialog, "ISO")).toHaveValue("local/setup-11 on node2");

  await fill(dialog, { Name: "desktop", Member: "node3" });
  await submit(dialog);
  await link(page, "Open desktop").click();
  await expect(heading(page)).toContainText("desktop");

  const columns =
    "tL,hardware.os,limits.memory,devices:root.size,devices:installer.source,devices:tpm.type";
  expect(lxc(`list desktop -f csv -c ${columns}`)).toBe(
    "VIRTUAL-MACHINE,node3,windows,4GiB,64GiB,setup-11,tpm",
  );
  expect(lxc("storage volume list local type=custom -f csv -c n")).toBe("setup-11");
});

test("an OVA is imported with a report of its mapped and dropped parts", async ({ page }) => {
  const dialog = await open(page, "Import instance");
  await field(dialog, "File").setInputFiles(createOva("appliance"));
  await submit(dialog);

  await expect(dialog).toContainText(/Dropped or changed.*CD\/DVD drive 1/);
  await expect(dialog).toContainText("Processor cores3");
  await inspect(page, "imported");
  expect(lxc("list appliance -f csv -c st,limits.cpu,limits.memory")).toBe(
    "STOPPED,VIRTUAL-MACHINE,3,256MiB",
  );
});

test("a disk and an export are imported, and a rejected upload leaves nothing behind", async ({
  page,
}) => {
  const dialog = await open(page, "Import instance", { Member: "node3" });
  await field(dialog, "File").setInputFiles(
    createFile("junk.vhd", 'head -c 3M /dev/urandom >"$1"'),
  );
  await button(dialog, "Import").click();
  await expect(field(dialog, "File")).toHaveAccessibleDescription(
    /Unsupported disk format|damaged/,
  );
  expect(lxc("list -f csv")).toBe("");
  await expect.poll(() => sh('find "$LXD_DIR/backups" -type f -name "upload*"')).toBe("");

  await field(dialog, "File").setInputFiles(createDisk("Old Server.qcow2"));
  await fill(dialog, { Firmware: "BIOS", Memory: "2", "Disk size": "1", Network: "lxdbr0" });
  await inspect(page, "import");
  await submit(dialog);
  await button(dialog, "Close").click();
  expect(lxc("list old-server -f csv -c tL,boot.mode,limits.memory,devices:root.size")).toBe(
    "VIRTUAL-MACHINE,node3,bios,2GiB,1GiB",
  );

  storeImage();
  const file = createFile("saved.tar.gz", ":");
  lxc("init -q tiny saved -c user.note=kept");
  lxc(`export -q saved '${file}'`);
  const second = await open(page, "Import instance");
  await field(second, "File").setInputFiles(file);
  await button(second, "Import").click();
  await expect(field(second, "Name")).toHaveAccessibleDescription(/already exists/);
  await fill(second, { Name: "returned", Network: "lxdbr0" });
  await submit(second);
  expect(lxc("config get returned user.note")).toBe("kept");
});

test("an export with a volume is placed automatically, and gets its own volume", async ({
  page,
}) => {
  storeImage();
  const file = createFile("ledger.tar.gz", ":");
  lxc("launch -q tiny ledger --target node3");
  lxc("storage volume create local books --target node3");
  lxc("storage volume attach local books ledger books /books");
  lxc("exec ledger -- sh -c 'echo exported >/books/text'");
  lxc(`export -q ledger '${file}'`);
  lxc("exec ledger -- sh -c 'echo original >/books/text'");

  const dialog = await open(page, "Import instance", { Name: "twin" });
  await expect(field(dialog, "Member")).toHaveValue("");
  await field(dialog, "File").setInputFiles(file);
  await submit(dialog);

  lxc("start twin");
  expect(lxc("exec twin -- cat /books/text")).toBe("exported");
  expect(lxc("exec ledger -- cat /books/text")).toBe("original");
});

test("images are downloaded from the catalogue and uploaded", async ({ page }) => {
  await visit(page, `images?project=${PROJECT}`);
  await act(page, "Download image", {
    Source: "Another server",
    Server: DEMO_SERVER,
    Image: "busybox",
    Alias: "fetched",
  });
  const fingerprint = lxc("image list fetched -f csv -c F");
  const folder = createFile("image", "mkdir image");
  lxc(`image export fetched '${folder}'`);
  const [metadata = "", rootfs = ""] = sh(`ls -Sr '${folder}'/*`).split("\n");
  lxc("image delete fetched");

  const dialog = await begin(page, "Upload image", { Alias: "uploaded" });
  await field(dialog, "Image file").setInputFiles(createFile("junk.tar.gz", 'echo junk >"$1"'));
  await button(dialog, "Upload").click();
  await expect(field(dialog, "Image file")).toHaveAttribute("aria-invalid", "true");
  expect(lxc("image list -f csv")).toBe("");

  await field(dialog, "Image file").setInputFiles(metadata);
  await field(dialog, "Root file system").setInputFiles(rootfs);
  await expect(dialog.getByRole("figure")).toContainText("squashfs");
  await inspect(page, "upload-image");
  await submit(dialog);
  expect(lxc("image list uploaded -f csv -c F")).toBe(fingerprint);
});
