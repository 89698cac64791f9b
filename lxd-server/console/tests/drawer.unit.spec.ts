import { readFileSync } from "node:fs";
import { expect, test } from "@playwright/test";
import { runSteps } from "../src/actions/action";
import { ranked } from "../src/lib/search";
import { nameProblem, plainError } from "../src/pages/instances/files/paths";
import { changedKeys, setOperands } from "../src/pages/settings/keys";
import {
  completeUrl,
  DISCORD,
  SERVICES,
  serviceOf,
  TELEGRAM,
  telegramChat,
  telegramTemplate,
} from "../src/pages/settings/services";

test("exact names and addresses come before partial matches", () => {
  const all = [
    { name: "db", words: ["10.0.0.20", "for the web"] },
    { name: "old-web", words: [] },
    { name: "web2", words: [] },
    { name: "Web", words: ["10.0.0.2"] },
  ];
  const names = (search: string): string[] => ranked(all, search).map(({ name }) => name);
  expect(names(" WEB ")).toEqual(["Web", "web2", "old-web", "db"]);
  expect(names("10.0.0.2")).toEqual(["Web", "db"]);
  expect(names(".*")).toEqual([]);
});

test("a step with an id is remembered by it", async () => {
  const step = { id: "web", command: "a", request: () => Promise.resolve() };
  expect(await runSteps([step], true, () => undefined)).toMatchObject({ done: ["web"] });
});

test("a new folder cannot leave its parent", () => {
  for (const name of ["..", ".", "a/b", "taken"]) {
    expect(nameProblem(name, ["taken"]), name).toBeDefined();
  }
  expect(nameProblem("...", ["taken"])).toBeUndefined();
});

test("errors of files lose the wording of SFTP", () => {
  expect(plainError('sftp: "remove /a: b\n: directory not empty" (SSH_FX_FAILURE)')).toBe(
    "Directory not empty",
  );
  expect(plainError("Instance is frozen")).toBe("Instance is frozen");
});

test("only edited keys are sent, without the residue of pasting", () => {
  const before = { same: " a ", gone: "1" };
  const after = { same: " a ", blank: "", headers: "\ufeffA: 1\r\nB: 2\r\n", password: " p " };
  expect(changedKeys(before, after)).toEqual({ gone: "", headers: "A: 1\nB: 2", password: " p " });
});

test("each command reads at most one secret", () => {
  const isSecret = (key: string): boolean => key !== "username";
  expect(setOperands({ username: "me", password: "p", url: "u", token: "" }, isSecret)).toEqual([
    ["username=me", "token=", "password=-"],
    ["url=-"],
  ]);
  expect(setOperands({}, isSecret)).toEqual([]);
});

test("a stored target is recognised as its service", () => {
  for (const service of SERVICES) {
    const config =
      service === TELEGRAM ? { template: telegramTemplate("@ops") } : (service.preset ?? {});
    expect(serviceOf({ type: service.type, config })).toBe(service);
  }
  expect(serviceOf({ type: "webhook", config: { format: "text", template: "x" } }).name).toBe(
    "Webhook",
  );
});

test("the templates of chats are those of the manual", () => {
  const compact = (text: string): string => text.replace(/\s/g, "");
  const manual = compact(readFileSync("../../man/guide/notifications.md", "utf8"));
  const templates = SERVICES.flatMap(({ preset }) => preset?.template ?? []);
  for (const template of [...templates, telegramTemplate(" -1001234567890 ")]) {
    expect(manual).toContain(compact(template));
  }
  expect(telegramChat(telegramTemplate("-"))).toBe("-");
});

test("Discord is asked to confirm messages once", () => {
  const address = completeUrl(DISCORD, "https://example.com/hook?thread_id=1");
  expect(address).toBe("https://example.com/hook?thread_id=1&wait=true");
  expect(completeUrl(DISCORD, address)).toBe(address);
});
