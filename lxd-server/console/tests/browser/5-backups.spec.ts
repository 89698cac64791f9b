import { expect, type Page } from "@playwright/test";
import { REPOSITORY } from "../servers";
import {
  act,
  BACKUPS,
  begin,
  button,
  inspect,
  link,
  row,
  sh,
  submit,
  test,
  visit,
} from "../support";

const FOLDER = `${BACKUPS}/kept`;
const TARGETS = ["kept-a", "kept-b"];
/** Prints the type, owner, mode and contents of everything in the working directory. */
const DESCRIBE = `find . | sort | while read -r name; do
    stat -c "%N %F %u:%g %a" "$name"; if [ -f "$name" ]; then md5sum "$name"; fi
  done`;

function inside(script: string): string {
  return sh(`lxc exec kept -- sh -e <<'END'\n${script}\nEND`);
}

async function browse(page: Page, path: string): Promise<void> {
  sh("lxc backup create kept-a kept");
  await visit(page, "instances/kept/backups");
  const address = await link(page, "Browse").getAttribute("href");
  await page.goto(new URL(`${address}?path=${path}`, page.url()).href);
}

test.beforeEach(() => {
  sh(`mkdir -p ${FOLDER}
      for name in ${TARGETS.join(" ")}; do
          bash ${REPOSITORY}/tests/scripts/repository.sh ${FOLDER}/$name secret
          echo secret | lxc backup target add $name ${FOLDER}/$name \\
              database.schedule=@never prune.schedule=@never check.schedule=@never
      done
      lxc launch demo:busybox kept`);
});

test.afterEach(() => {
  sh(`lxc delete -f kept
      for name in ${TARGETS.join(" ")}; do lxc backup target remove $name; done
      rm -r ${FOLDER}`);
});

test("a file is restored with its deleted folders and its set-uid bit", async ({ page }) => {
  inside(`mkdir -p /srv/tools/bin; cd /srv/tools; echo program >bin/su
      chown -R 7:8 .; chmod 700 .; chmod 2750 bin; chmod 6755 bin/su`);
  const state = (): string => inside(`cd /srv; ${DESCRIBE}`);
  const before = state();
  await browse(page, "/srv/tools/bin");

  for (const damage of ["rm -r tools", "echo other >tools/bin/su; chmod 600 tools/bin/su"]) {
    inside(`cd /srv; ${damage}`);
    await act(row(page, "su"), "Restore");
    expect(state(), damage).toBe(before);
  }

  const dialog = await begin(row(page, "su"), "Restore", { Path: "/srv" });
  await button(dialog, "Restore").click();
  await expect(dialog.getByLabel("Path")).toHaveAccessibleDescription(/is a folder/);
});

test("a folder is restored with its owners, modes and links", async ({ page }) => {
  inside(`mkdir -p /srv/site/empty /srv/site/private /srv/other; cd /srv/site
      echo page >'index ü#?.html'; echo key >private/key; : >blank; echo long >${"n".repeat(200)}
      head -c 3000000 /dev/urandom >large; ln -s ../site/large link
      chown -R 33:34 .; chmod 700 private; chmod 1777 empty`);
  const state = (path: string): string => inside(`cd ${path}; ${DESCRIBE}`);
  const before = state("/srv/site");
  inside("mkfifo /srv/site/pipe");
  await browse(page, "/srv");

  await test.step("after its deletion, and to another place", async () => {
    inside("rm -r /srv/site");
    const dialog = await begin(row(page, "site"), "Restore");
    await inspect(page, "restore-folder");
    await submit(dialog);
    await expect(page.getByText(/left out: \/srv\/site\/pipe/).first()).toBeVisible();
    expect(state("/srv/site")).toBe(before);

    await act(row(page, "site"), "Restore", { Path: "/srv/old/site" });
    expect(state("/srv/old/site")).toBe(before);
  });

  await test.step("links in the place of its entries are replaced, and not followed", async () => {
    inside(`cd /srv/site; echo mine >../other/file; rm -r private blank link
        ln -s ../other private; ln -s ../other/file blank; ln -s elsewhere link`);
    await act(row(page, "site"), "Restore");
    expect(state("/srv/site")).toBe(before);
    expect(inside("cat /srv/other/*")).toBe("mine");
  });

  await test.step("an obstacle is named, and newer files stay", async () => {
    inside("cd /srv/site; rm blank private/key; mkdir blank; echo new >blank/new");
    const dialog = await begin(row(page, "site"), "Restore");
    await button(dialog, "Restore").click();
    await expect(dialog.getByRole("alert")).toContainText("/srv/site/blank (Directory not empty)");
    expect(inside("cd /srv/site; cat blank/new private/key")).toBe("new\nkey");
  });
});

test("an instance lists the backups of all targets, and they can be deleted", async ({ page }) => {
  sh("lxc backup create kept-b kept");
  await visit(page, "instances/kept/backups");
  await expect(row(page, "kept-b")).toContainText("Manual");

  const dialog = await begin(page, "Back up now");
  await expect(dialog.getByLabel("Backup target")).toHaveValue("kept-b");
  await dialog.getByLabel("Backup target").selectOption("kept-a");
  await submit(dialog);
  await expect(page.getByRole("row", { name: /kept-/ })).toHaveText([/kept-a/, /kept-b/]);

  await test.step("a failing target does not hide the others", async () => {
    sh(`mv ${FOLDER}/kept-a ${FOLDER}/away`);
    await page.reload();
    await expect(page.getByRole("alert")).toContainText("The backups in kept-a cannot be listed");
    await expect(row(page, "kept-b")).toBeVisible();
    await inspect(page, "backups-of-targets");
    sh(`mv ${FOLDER}/away ${FOLDER}/kept-a`);
  });

  await act(row(page, "kept-b"), "Delete");
  await expect(page.getByRole("row", { name: /kept-/ })).toHaveText([/kept-a/]);
  expect(sh("lxc backup list kept-b -f csv")).toBe("");
});
