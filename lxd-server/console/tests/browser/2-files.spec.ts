import { readFileSync } from "node:fs";
import { type CDPSession, expect, type Locator, type Page } from "@playwright/test";
import {
  act,
  begin,
  button,
  fill,
  heading,
  inspect,
  link,
  loaded,
  row,
  sh,
  submit,
  test,
  visit,
  watchFailures,
} from "../support";

const ODD_NAME = "-a b#?%&+'ü<b>.txt";

function inside(script: string): string {
  return sh(`lxc exec files-one -- sh -e <<'END'\n${script}\nEND`);
}

async function choose(page: Page, files: Record<string, string | Buffer>): Promise<Locator> {
  const dialog = await begin(page, "Upload");
  await dialog.getByLabel("Files").setInputFiles(
    Object.entries(files).map(([name, data]) => ({
      name,
      mimeType: "text/plain",
      buffer: Buffer.from(data),
    })),
  );
  return dialog;
}

async function downloaded(page: Page, action: () => Promise<void>): Promise<Buffer> {
  const [file] = await Promise.all([page.waitForEvent("download"), action()]);
  return readFileSync(await file.path());
}

async function beginRare(
  page: Page,
  action: string,
  fields: Record<string, string> = {},
): Promise<Locator> {
  await button(page, "More").click();
  return begin(page, action, fields);
}

async function throttle(page: Page): Promise<CDPSession> {
  const network = await page.context().newCDPSession(page);
  await network.send("Network.enable");
  await network.send("Network.emulateNetworkConditions", {
    offline: false,
    latency: 0,
    downloadThroughput: 400_000,
    uploadThroughput: 400_000,
  });
  return network;
}

test.beforeEach(() => {
  sh("lxc launch demo:busybox files-one --target node2");
});

test.afterEach(() => {
  sh("for name in $(lxc list -f csv -c n files-); do lxc delete --force $name; done");
});

test("files are uploaded, overwritten after a warning, downloaded and deleted", async ({
  page,
}) => {
  inside("mkdir -p /srv; chown 33:44 /srv");
  await visit(page, "instances/files-one/files");
  await link(page, "srv").click();
  await act(page, "New folder", { Name: " my site " });
  await link(page, "my site").click();
  await expect(page.getByText("This folder is empty")).toBeVisible();

  await submit(await choose(page, { [ODD_NAME]: "old", empty: "" }));
  expect(inside("cd '/srv/my site'; cat ./-*; stat -c ' %u:%g %a' empty")).toBe("old 33:44 644");
  inside("chmod 600 /srv/my*/-*");
  await expect(row(page, ODD_NAME)).toBeVisible();

  const dialog = await choose(page, { [ODD_NAME]: "new" });
  await expect(dialog).toContainText(`This overwrites ${ODD_NAME}`);
  await submit(dialog);
  await expect(row(page, ODD_NAME)).toContainText("33:44 0600");
  await inspect(page, "files");
  expect(String(await downloaded(page, () => act(row(page, ODD_NAME), "Download")))).toBe("new");

  await act(row(page, "empty"), "Delete");
  expect(inside("ls '/srv/my site'")).toBe(ODD_NAME);
  await link(page, "/ srv").click();
  await button(await begin(row(page, "my site"), "Delete"), "Delete").click();
  await expect(page.getByRole("alert")).toHaveText(/^Directory not empty\s*Delete its contents/);
});

test("an upload reports its progress, and never overwrites a file unannounced", async ({
  page,
}) => {
  inside("mkdir -p /srv");
  await visit(page, "instances/files-one/files?path=/srv");
  const late = await choose(page, { late: "mine" });
  inside("echo theirs >/srv/late");
  await button(late, "Upload").click();
  await expect(late.getByRole("alert")).toContainText("created in the meantime");
  expect(inside("cat /srv/late")).toBe("theirs");
  await button(late, "Cancel").click();

  await throttle(page);
  const dialog = await choose(page, { large: Buffer.alloc(4_000_000, "x") });
  await button(dialog, "Upload").click();
  await button(dialog, "Continue in the background").click();
  await page.getByRole("button", { name: /^Tasks/ }).click();
  await expect(page.getByRole("progressbar")).toBeVisible();
  await expect(page.getByText(/Uploading: [1-9]\d?% of/)).toBeVisible();
  await link(page, "Networks").click();

  await expect(page.getByRole("progressbar")).toBeHidden();
  await expect.poll(() => inside("wc -c </srv/large")).toBe("4000000");
});

test("links are followed, and a large folder has pages", async ({ page }) => {
  inside(`mkdir -p /srv/many /links; cd /srv/many
    for number in $(seq 3000); do : >file$number; done
    cd /links; ln -s ../srv/many folder; ln -s folder/file2999 file; ln -s loop loop; ln -s gone broken
    : >"$(printf 'bad\\377')"`);
  await visit(page, "instances/files-one/files?path=/links");
  await expect(page.getByText("unreadable")).toBeVisible();
  await button(page, "loop").click();
  await expect(page.getByText("The links form a loop")).toBeVisible();
  await button(page, "broken").click();
  await expect(page.getByText("/links/gone does not exist")).toBeVisible();
  await button(page, "file").click();
  await expect(button(row(page, "file2999"), "Download")).toBeVisible();

  await page.goBack();
  await button(page, "folder").click();
  await expect(page.getByText("1–50 of 3000")).toBeVisible();
  await button(page, "Next").click();
  await expect(row(page, "file100")).toBeVisible();

  await visit(page, "instances/files-one/files?path=/links");
  await act(row(page, "folder"), "Delete");
  expect(inside("[ ! -L /links/folder ]; ls /srv/many | wc -l")).toBe("3000");
  await visit(page, "instances/files-one/files?path=/srv/many/file1");
  await expect(page.getByText("Not a directory")).toBeVisible();
});

test("an instance is cloned and renamed, and the page follows", async ({ page }) => {
  inside("echo kept >/mark");
  await visit(page, "instances/files-one");
  await button(page, "More").click();
  await inspect(page, "menu");
  const cloning = await begin(page, "Clone", { Name: "files-two", Member: "node3" });
  await cloning.getByLabel("Start the clone").check();
  await submit(cloning);
  await expect(heading(page)).toHaveText("files-two");
  expect(sh("lxc list files-two -f csv -c L; lxc exec files-two -- cat /mark")).toBe("node3\nkept");

  await expect(button(page, "Stop")).toBeVisible();
  const process = (): string => sh("lxc list files-two -f csv -c p");
  const before = process();
  const renaming = await beginRare(page, "Rename", { "New name": "files-one" });
  await button(renaming, "Rename").click();
  await expect(renaming.getByLabel("New name")).toHaveAccessibleDescription(/already in use/);
  expect(process()).toBe(before);

  await fill(renaming, { "New name": "files-three" });
  await submit(renaming);
  await expect(heading(page)).toHaveText("files-three");
  expect(sh("lxc list files- -f csv -c ns")).toBe("files-one,RUNNING\nfiles-three,RUNNING");

  await act(page, "Stop");
  await expect(button(page, "Start")).toBeVisible();
  await submit(await beginRare(page, "Delete"));
  await expect(heading(page)).toHaveText("Instances");
  expect(sh("lxc list files- -f csv -c n")).toBe("files-one");
});

test("an export can be imported, and leaves nothing on the server", async ({ page }) => {
  inside("echo exported >/mark");
  await visit(page, "instances/files-one");
  const dialog = await beginRare(page, "Export");
  const [file] = await Promise.all([page.waitForEvent("download"), submit(dialog)]);
  expect(file.suggestedFilename()).toBe("files-one.tar.gz");
  expect(sh("lxc query /1.0/instances/files-one/backups")).toBe("[]");

  const copy = `${process.env.DEMO_FOLDER}.export`;
  await file.saveAs(copy);
  sh(`lxc delete --force files-one; lxc import ${copy} files-back; rm ${copy}`);
  expect(sh("lxc file pull files-back/mark -")).toBe("exported");
});

test("an interrupted export leaves nothing on the server", async ({ page }) => {
  inside("head -c 60000000 /dev/urandom >/large");
  await visit(page, "instances/files-one");
  const dialog = await beginRare(page, "Export");
  const network = await throttle(page);
  await button(dialog, "Export").click();
  await expect(dialog).toContainText("received");
  expect(sh("lxc operation list -f csv")).toContain("RUNNING");

  await page.reload();
  await network.detach();
  await expect.poll(() => sh("lxc operation list -f csv")).not.toContain("RUNNING");
  expect(sh("lxc query /1.0/instances/files-one/backups")).toBe("[]");
});

test("an operator of another project only gets the actions of that project", async ({ page }) => {
  const token = sh(`lxc -q project create files-shop --storage local --network lxdbr0
      lxc -q launch demo:busybox till --project files-shop
      lxc -q auth group create files-shop
      lxc -q auth group permission add files-shop project files-shop operator
      lxc -q auth identity create bearer/files-shop --group files-shop
      lxc -q auth identity token issue bearer/files-shop`);
  try {
    await page.evaluate((value) => localStorage.setItem("lxd.token", value), token);
    const failures = watchFailures(page);
    await visit(page, "activity");
    await loaded(page);
    await expect(link(page, "Settings")).toBeHidden();

    await button(page, "Search").click();
    await page.keyboard.type("files-one");
    await expect(page.getByText("No results.", { exact: true })).toBeVisible();
    await page.getByRole("combobox", { name: "Search pages" }).fill("till");
    await page.getByRole("option", { name: /^till/ }).click();
    await link(page, "Files").click();
    await act(page, "New folder", { Name: "receipts" });
    await submit(await beginRare(page, "Clone"));
    await expect(heading(page)).toHaveText("till-copy");
    expect(failures).toEqual([]);
    expect(
      sh(
        "lxc start till-copy --project files-shop; lxc exec till-copy --project files-shop -- ls /",
      ),
    ).toContain("receipts");
  } finally {
    sh(`lxc auth identity delete bearer/files-shop
        lxc auth group delete files-shop
        lxc project delete files-shop --force`);
  }
});

test("selected instances get snapshots and move together", async ({ page }) => {
  sh("lxc init --empty files-two --target node1; lxc init --empty files-three --target node3");
  await visit(page, "instances?search=files-");
  await page.getByLabel("Select all").check();
  await act(page, "Snapshot", { Name: "together" });
  await act(page, "Move", { Member: "node3" });

  expect(sh("lxc list files- -f csv -c LSs").split("\n")).toEqual([
    "node3,1,RUNNING",
    "node3,1,STOPPED",
    "node3,1,STOPPED",
  ]);
});

test("a clone does not write to the volumes of its original", async ({ page }) => {
  sh(`lxc init demo:busybox original --target node2
      lxc storage volume create local original-data --target node2
      lxc storage volume attach local original-data original data /data`);
  await visit(page, "instances/original");
  await submit(await beginRare(page, "Clone", { Name: "twin", Member: "node2" }));

  expect(sh("lxc config device get twin data source")).toBe("twin-original-data");
  sh(`lxc delete original twin
      for name in original-data twin-original-data; do lxc storage volume delete local $name; done`);
});
