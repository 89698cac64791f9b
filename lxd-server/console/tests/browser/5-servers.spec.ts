// The forms for other servers, against real ones with a private CA.

import type { AddressInfo } from "node:net";
import { chromium, expect, type Locator } from "@playwright/test";
import {
  createCertificate,
  HOME,
  HOST,
  REPOSITORY,
  serve,
  startProxy,
  stopServer,
} from "../servers";
import {
  act,
  begin,
  button,
  fill,
  heading,
  inspect,
  link,
  row,
  SLOW,
  sh,
  submit,
  test,
  visit,
} from "../support";

/** A secret with characters that need escaping in a URL. */
const SECRET = "Tr0ub4dor/+@:%3";
const STORES = [
  {
    type: "S3 bucket",
    labels: { folder: "Bucket", user: "Access key", secret: "Secret key" },
    server: (secret: string): string => `s3 --auth-key 'operator,${secret}'`,
  },
  {
    type: "REST server of restic",
    labels: { folder: "Folder", user: "User", secret: "Password of the user" },
    server: (secret: string): string => `restic --user operator --pass '${secret}'`,
  },
];

let authority = "";

test.beforeEach(() => {
  authority = createCertificate();
});

test.afterEach(() => {
  stopServer();
  sh(`rm -r ${HOME}
      lxc delete -f stored || true
      lxc backup target remove store || true
      lxc notification target delete secured || true
      lxc auth identity delete oidc/ops@example.com || true
      lxc auth identity-provider-group delete staff || true
      lxc auth group delete signed-on || true
      lxc config set oidc.issuer= oidc.client.id= oidc.client.secret= oidc.groups.claim= oidc.ca_cert=`);
});

for (const { type, labels, server } of STORES) {
  test(`a target of the type ${type} is added, and its rejected login is replaced`, async ({
    page,
  }) => {
    const rclone = `${REPOSITORY}/target/offsite/bin/rclone`;
    const options = `served --addr ${HOST}:9000 --cert server.crt --key server.key`;
    const accept = (secret: string): Promise<void> =>
      serve(`${rclone} serve ${server(secret)} ${options}`, 9000);
    sh(`mkdir ${HOME}/served; lxc init demo:busybox stored`);
    await accept(SECRET);

    await test.step("each mistake is shown at its field", async () => {
      await visit(page, "targets");
      const dialog = await begin(page, "Add target", {
        Name: "store",
        Type: type,
        Server: `${HOST}:9000`,
        [labels.folder]: "bucket/lxd",
        [labels.user]: "operator",
        [labels.secret]: "wrong",
      });
      await dialog.getByLabel("I have stored the password outside the cluster").check();
      await expectRejected(dialog, "CA certificate");

      await fill(dialog, { "CA certificate": authority });
      await expectRejected(dialog, labels.secret);
      await inspect(page, "rejected-login");

      await fill(dialog, { [labels.secret]: ` ${SECRET} ` });
      await expect(dialog.getByRole("figure", { name: "Command line" })).not.toContainText(SECRET);
      await submit(dialog);
      await button(dialog, "Close").click();
      await expect(row(page, "store")).toContainText("Reachable");
    });

    await test.step("a login that the server no longer accepts is red, with its cause", async () => {
      const cause = /On node1, node2, node3: .*(401|signature)/;
      await accept("changed");
      await page.reload();
      await expect(row(page, "store").locator(".badge.bad")).toHaveText("Failing", SLOW);
      await expect(row(page, "store")).toContainText(cause);
      await inspect(page, "failing-target");

      // The row appears with the first scheduled run, which begins within a minute.
      await link(page, "Status").click();
      await expect(
        page.getByRole("row", { name: /Cluster database/ }).filter({ hasText: cause }),
      ).toContainText("Needs attention", SLOW);
    });

    await test.step("the new login stores a backup", async () => {
      await visit(page, "targets/store");
      await act(page, "Change login", { [labels.secret]: "changed" });
      await act(page, "Check data");
      await inspect(page, "target");

      await visit(page, "instances/stored/backups");
      await act(page, "Back up now", { "Backup target": "store" });
      await expect(row(page, "store")).toContainText("Manual");
      expect(sh(`ls ${HOME}/served/bucket/lxd/snapshots`)).not.toBe("");
    });
  });
}

test("mail is sent with STARTTLS and with TLS, and a rejected login is red", async ({ page }) => {
  sh(`cd ${HOME}; cat server.key server.crt >server.pem; printf '%s' '${SECRET}' >password`);
  await serve(`python3 ${REPOSITORY}/tests/src/mail_server.py ${HOST} .`, 587);
  const mails = (): string => sh(`cat ${HOME}/inbox/* | grep -c '^Subject:.*Test of' || true`);
  const target = row(page, "secured");
  const expectFailing = async (cause: RegExp): Promise<void> => {
    const dialog = await begin(target, "Send test");
    await button(dialog, "Send test").click();
    await expect(dialog.getByRole("alert")).toContainText(cause);
    await button(dialog, "Cancel").click();
    await expect(target.locator(".badge.bad")).toHaveText("Failing");
    await expect(target).toContainText(cause);
  };

  await visit(page, "notifications");
  await act(page, "Add target", {
    Name: "secured",
    Recipients: "ops@example.com",
    "Mail server": HOST,
    User: "lxd@example.com",
    Password: SECRET,
  });
  await expectFailing(/certificate/);
  expect(mails()).toBe("0");

  const editing = await begin(target, "Edit");
  await editing.getByText("More options").click();
  await fill(editing, { "CA certificate": authority });
  await submit(editing);
  await act(target, "Send test");
  expect(mails()).toBe("1");

  await act(target, "Edit", { Encryption: "TLS (port 465)" });
  await act(target, "Send test");
  await expect(target).toContainText("Working");
  expect(mails()).toBe("2");

  sh(`printf changed >${HOME}/password`);
  await expectFailing(/535/);
  await inspect(page, "rejected-mail");
});

test("single sign-on is set up, and logs in with the rights of a mapped group", async ({
  page,
}) => {
  // The provider only knows this address of the console.
  const member = "10.0.0.1:8443";
  const provider = `${HOST}:9443`;
  const installed = `${REPOSITORY}/target/sso`;
  sh(`cd ${HOME}; cp server.crt provider.crt; cp server.key provider.key
      lxc auth group create signed-on
      lxc auth group permission add signed-on server admin`);
  await serve(`${installed}/node ${installed}/provider.js https://${provider}`, 9443);

  await link(page, "Settings").click();
  await act(page.getByRole("region", { name: "Single sign-on" }), "Change", {
    "URL of the provider": `https://${provider}`,
    "Client ID": "console",
    "Client secret": "console-secret",
    "Claim with the groups": "groups",
    "CA certificate": authority,
  });

  const proxy = await startProxy([member, provider]);
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM,
    args: ["--disable-gpu"],
    proxy: { server: `127.0.0.1:${(proxy.address() as AddressInfo).port}` },
  });
  try {
    const user = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    await user.goto(`https://${member}/ui/profiles`);
    await link(user, "Log in with single sign-on").click();
    await expect(heading(user)).toHaveText("You have no permissions yet");
    await expect(user.getByRole("strong").filter({ hasText: "oidc/" })).toHaveText(
      "oidc/ops@example.com",
    );

    sh(`lxc auth identity-provider-group create staff
        lxc auth identity-provider-group group add staff signed-on`);
    await button(user, "Check again").click();
    await link(user, "Profiles").click();
    await act(user, "Create profile", { Name: "signed-on" });
    sh("lxc profile delete signed-on");
    expect(user.url()).not.toContain("#");

    const sessions = (): string => sh("lxc auth oidc-session list -f csv");
    expect(sessions()).toContain("ops@example.com");
    await button(user, "Log out").click();
    await expect(heading(user)).toHaveText("Log in");
    expect(sessions()).not.toContain("ops@example.com");
  } finally {
    await browser.close();
    proxy.close();
  }
});

/** Submits a dialog, and expects the server's error at a field. */
async function expectRejected(dialog: Locator, label: string): Promise<void> {
  await dialog.locator("[type=submit]").click();
  await expect(button(dialog, "Continue in the background")).toBeHidden(SLOW);
  await expect(
    dialog.getByLabel(label, { exact: true }),
    await dialog.getByRole("alert").innerText(),
  ).toHaveAttribute("aria-invalid", "true", { timeout: 1000 });
}
