import { createHmac } from "node:crypto";
import { type Browser, expect, type Locator, type Page } from "@playwright/test";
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
  save,
  sh,
  submit,
  test,
  visit,
  watchFailures,
} from "../support";

const PASSWORD = "correct horse battery";
const NEW_PASSWORD = "another long password";

test.afterAll(() => {
  sh(`for name in ann bob cat dan eve fay gus; do lxc auth identity delete "bearer/$name" || true; done
    for name in admins viewers lab-operators; do lxc auth group delete "$name" || true; done
    for name in drafted revived; do lxc profile delete "$name" || true; done
    lxc profile delete by-bob --project lab && lxc project delete lab || true`);
});

test("one form invites a read-only colleague, whose link works once", async ({ page, browser }) => {
  await visit(page, "identities");
  const dialog = await begin(page, "Invite colleague", { Name: "ann" });
  await inspect(page, "invite");
  const address = await takeLink(dialog);
  expect(new URL(address).origin).toBe(new URL(page.url()).origin);
  await expect(row(page, "bearer/ann")).toContainText("Invited");

  await (await begin(page, "Invite colleague", { Name: "ann" })).locator("[type=submit]").click();
  await expect(dialog.getByLabel("Name")).toHaveAccessibleDescription(/already exists/);
  await button(dialog, "Cancel").click();

  const ann = await openElsewhere(browser, address);
  await fill(ann, { "New password": "short", "Repeat new password": "other" });
  await expect(ann.getByRole("alert")).toHaveText("The passwords differ.");
  await choosePassword(ann, "short");
  await expect(ann.getByRole("alert")).toContainText("between 12 and 256 characters");
  await inspect(ann, "welcome");

  await choosePassword(ann, PASSWORD);
  await expect(heading(ann)).toHaveText("Overview");
  await link(ann, "Profiles").click();
  await expect(link(ann, "default")).toBeVisible();
  await expect(button(ann, "Create profile")).toBeHidden();
  await expect(row(page, "bearer/ann")).toContainText("Password");
  await inspect(page, "colleagues");

  await button(ann, "Log out").click();
  await expect(heading(ann)).toHaveText("Log in");
  await ann.goto(address);
  await expect(ann.getByRole("alert")).toContainText("already used");
  await visit(ann, "");
  await logIn(ann, { Name: "ann", Password: NEW_PASSWORD });
  await expect(ann.getByRole("alert")).toHaveText(/^Wrong name or password\s*Check your input/);
  await logIn(ann, { Password: PASSWORD });
  await expect(heading(ann)).toHaveText("Overview");
  await ann.close();
});

test("an operator of a project only works there", async ({ page, browser }) => {
  await visit(page, "projects");
  await act(page, "Create project", { Name: "lab" });
  const bob = await join(page, browser, { Name: "bob", Role: "Operator", Project: "lab" });

  await link(bob, "Projects").click();
  await expect(link(bob, "lab")).toBeVisible();
  await expect(link(bob, "default")).toBeHidden();
  await link(bob, "Profiles").click();
  await act(bob, "Create profile", { Name: "by-bob" });
  await expect(link(bob, "by-bob")).toBeVisible();
  await bob.close();
});

test("a colleague changes the password and switches codes on and off", async ({
  page,
  browser,
}) => {
  const cat = await join(page, browser, { Name: "cat" });
  await link(cat, "cat").click();
  await fill(cat, { "Current password": PASSWORD });
  await choosePassword(cat, NEW_PASSWORD, "Change password");
  await expect(cat.getByText("Password changed")).toBeVisible();
  await expect(cat.getByLabel("Current password")).toBeEmpty();

  const secret = await setUpCodes(cat);
  await inspect(cat, "account");
  await switchCodes(cat, "on", "abcdef", NEW_PASSWORD);
  await expect(cat.getByRole("alert")).toContainText("Wrong code");
  await switchCodes(cat, "on", totp(secret, 0), NEW_PASSWORD);
  await expect(button(cat, "Switch off")).toBeVisible();
  await expect(row(page, "bearer/cat")).toContainText("Password and one-time code");

  await switchCodes(cat, "off", totp(secret, 1), NEW_PASSWORD);
  await expect(button(cat, "Set up codes")).toBeVisible();
  await cat.close();
});

test("a login needs the code until a reset, which ends the session", async ({ page, browser }) => {
  const dan = await join(page, browser, { Name: "dan" });
  await link(dan, "dan").click();
  const secret = await setUpCodes(dan);
  await switchCodes(dan, "on", totp(secret, 0), PASSWORD);
  await expect(button(dan, "Switch off")).toBeVisible();

  await button(dan, "Log out").click();
  await expect(heading(dan)).toHaveText("Log in");
  await logIn(dan, { Name: "dan", Password: PASSWORD });
  await expect(dan.getByLabel("Code", { exact: true })).toBeFocused();
  await inspect(dan, "login-code");
  await logIn(dan, { Code: totp(secret, 1) });
  await expect(heading(dan)).toHaveText("Account");

  await link(page, "bearer/dan").click();
  const address = await takeLink(await begin(page, "Reset password"));
  await expect(relogin(dan)).toBeVisible();
  await dan.goto(address);
  await choosePassword(dan, NEW_PASSWORD);
  await link(dan, "dan").click();
  await expect(button(dan, "Set up codes")).toBeVisible();
  await dan.close();
});

test("recovery codes are shown once, and each replaces the app once", async ({ page, browser }) => {
  const gus = await join(page, browser, { Name: "gus" });
  await link(gus, "gus").click();
  await switchCodes(gus, "on", totp(await setUpCodes(gus), 0), PASSWORD);
  const card = gus.getByRole("region", { name: "Recovery codes" });
  await expect(card).toContainText("10 left");
  await inspect(gus, "recovery-codes");
  const [first = "", second = ""] = await saveRecoveryCodes(card);

  await button(gus, "Log out").click();
  await expect(heading(gus)).toHaveText("Log in");
  await logIn(gus, { Name: "gus", Password: PASSWORD });
  await logIn(gus, { Code: first });
  await expect(card).toContainText("9 left");

  await button(card, "Create new codes").click();
  await fill(card, { Code: first, Password: PASSWORD });
  await button(card, "Replace all codes").click();
  await expect(card.getByRole("alert")).toContainText("Wrong code");
  await fill(card, { Code: second });
  await button(card, "Replace all codes").click();
  const [renewed = ""] = await saveRecoveryCodes(card);

  await switchCodes(gus, "off", renewed, PASSWORD);
  await expect(card).toBeHidden();
  await gus.close();
});

test("an expired session keeps its draft, unless somebody else logs in", async ({
  page,
  browser,
}) => {
  await (await join(page, browser, { Name: "fay" })).close();
  const eve = await join(page, browser, { Name: "eve", Role: "Administrator" });
  await link(eve, "Profiles").click();
  await act(eve, "Create profile", { Name: "drafted" });
  await link(eve, "drafted").click();
  await fill(eve, { Description: "Typed before the expiry" });

  await expire(eve);
  const failures = watchFailures(eve);
  await eve.keyboard.press("Escape");
  await inspect(eve, "relogin");
  await logIn(relogin(eve), { Password: PASSWORD });
  await expect(relogin(eve)).toBeHidden();
  await save(eve);
  expect(sh("lxc profile show drafted")).toContain("Typed before the expiry");
  expect(failures).toEqual([]);

  await fill(eve, { Description: "Not for others" });
  await expire(eve);
  await logIn(relogin(eve), { Name: "fay", Password: PASSWORD });
  await expect(link(eve, "fay")).toBeVisible();
  await expect(eve.getByLabel("Description")).toHaveValue("Typed before the expiry");
  await eve.close();
});

test("a login link in another tab revives an open dialog", async ({ page }) => {
  await visit(page, "profiles");
  await begin(page, "Create profile", { Name: "revived" });
  await expire(page);
  await inspect(page, "relogin-link");

  const tab = await page.context().newPage();
  await tab.goto(demo("webui"));
  await expect(relogin(page)).toBeHidden();
  await submit(page.getByRole("dialog"));
  await expect(link(page, "revived")).toBeVisible();

  await button(tab, "Log out").click();
  await expect(heading(page)).toHaveText("Log in");
});

/** Runs the action of a dialog, and returns the link that it shows. */
async function takeLink(dialog: Locator): Promise<string> {
  await submit(dialog);
  const figure = dialog.getByRole("figure", { name: "Invitation link" });
  const address = await figure.locator("pre").innerText();
  await button(dialog, "Close").click();
  return address;
}

/** Opens an address in a browser without a session. */
async function openElsewhere(browser: Browser, address: string): Promise<Page> {
  const page = await (await browser.newContext()).newPage();
  page.on("pageerror", (error) => expect.soft(error).toBeUndefined());
  await page.goto(address);
  return page;
}

/** Invites a colleague, and returns the page on which the colleague has accepted. */
async function join(admin: Page, browser: Browser, fields: Record<string, string>): Promise<Page> {
  await visit(admin, "identities");
  const address = await takeLink(await begin(admin, "Invite colleague", fields));

  const page = await openElsewhere(browser, address);
  await choosePassword(page, PASSWORD);
  await expect(button(page, "Log out")).toBeVisible();
  return page;
}

async function choosePassword(
  page: Page,
  password: string,
  verb = "Set password and log in",
): Promise<void> {
  await fill(page, { "New password": password, "Repeat new password": password });
  await button(page, verb).click();
}

async function logIn(scope: Page | Locator, fields: Record<string, string>): Promise<void> {
  await fill(scope, fields);
  await button(scope, "Log in").click();
}

/** Returns the secret that the account page shows. */
async function setUpCodes(page: Page): Promise<string> {
  await button(page, "Set up codes").click();
  await expect(page.getByRole("img", { name: "QR code" })).toBeVisible();
  return page.getByRole("figure", { name: "Secret" }).locator("pre").innerText();
}

/** Returns the new recovery codes, and confirms that they are saved. */
async function saveRecoveryCodes(card: Locator): Promise<string[]> {
  const shown = card.getByRole("figure").locator("pre");
  const text = await shown.innerText();
  await button(card, "I have saved them").click();
  await expect(shown).toBeHidden();
  return text.split("\n");
}

async function switchCodes(
  page: Page,
  state: "on" | "off",
  code: string,
  password: string,
): Promise<void> {
  const card = page.getByRole("region", { name: "One-time codes" });
  await fill(card, { Code: code, Password: password });
  await button(card, `Switch ${state}`).click();
}

/** Returns the code that an authenticator app shows after a number of time steps. */
function totp(secret: string, steps: number): string {
  const digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
  const bits = [...secret].reduce((sum, char) => 32n * sum + BigInt(digits.indexOf(char)), 0n);
  const key = Buffer.from(bits.toString(16).padStart(40, "0"), "hex");

  const counter = Buffer.alloc(8);
  counter.writeUInt32BE(Math.floor(Date.now() / 30_000) + steps, 4);
  const digest = createHmac("sha1", key).update(counter).digest();
  const number = digest.readUInt32BE(digest.readUInt8(19) & 0xf) & 0x7fffffff;
  return String(number % 1_000_000).padStart(6, "0");
}

function relogin(page: Page): Locator {
  return page.getByRole("dialog", { name: "Log in again" });
}

/** Lets the latest session expire, which is that of the page. */
async function expire(page: Page): Promise<void> {
  sh(`lxd sql global 'UPDATE auth_tokens SET expires_at = 0
    WHERE created_at = (SELECT max(created_at) FROM auth_tokens)'`);
  await expect(relogin(page)).toBeVisible();
}
