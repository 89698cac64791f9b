import { execFileSync } from "node:child_process";
import { expect, test } from "@playwright/test";
import { resultsOf, runSteps, type Step } from "../src/actions/action";
import { type Draft, differences, editCommand, merge } from "../src/editor/document";
import { fromYaml, toYaml } from "../src/editor/yaml";
import { lxc, quote } from "../src/lib/command";
import { parseAddress, path, url } from "../src/lib/url";
import { spareVoters } from "../src/pages/cluster/quorum";

test("a shell receives quoted words unchanged", () => {
  const words = ["", "a b", "it's", "$HOME", "`true`", "*", "~", "a\nb", "#", "ü", "{a,b}"];
  const output = execFileSync("bash", ["-c", `printf '%s|' ${words.map(quote).join(" ")}`]);
  expect(String(output)).toBe(`${words.join("|")}|`);
});

test("commands name their project, and names never become options", () => {
  expect(lxc("stop", ["web"], { force: false, project: "default" })).toBe(
    "lxc stop web --project default",
  );
  expect(lxc("profile delete", ["-a"], { project: "-b" })).toBe(
    "lxc profile delete --project=-b -- -a",
  );
});

test("names survive in URLs", () => {
  const name = "a/b?c#d %";
  expect(parseAddress(url(path`/ui/groups/${name}`, { project: name }))).toMatchObject({
    segments: ["groups", name],
    project: name,
  });
});

test("a merge keeps the additions and removals of both sides", () => {
  const base = { config: { a: "1", b: "1", c: "1" }, groups: ["old", "revoked"] };
  const mine = { config: { a: "2", c: "1" }, groups: ["old", "revoked", "mine"] };
  const theirs = { config: { a: "3", b: "1", d: "1" }, groups: ["old", "theirs"] };
  expect(merge<Draft>(base, mine, theirs)).toEqual({
    config: { a: "2", d: "1" },
    groups: ["old", "mine", "theirs"],
  });
});

test("changed keys become set and unset", () => {
  const changes = differences({ config: { a: "1" } }, { config: { b: "x y" } });
  expect(editCommand({ noun: "config", operands: ["web"] }, changes)).toBe(
    "lxc config unset web a\nlxc config set web 'b=x y'",
  );
});

test("YAML keeps values as typed, and rejects wrong shapes", () => {
  const model = { config: { a: "0755", b: "1.10" }, devices: {}, ephemeral: true };
  expect(fromYaml(toYaml(model), model)).toEqual(model);
  expect(fromYaml("\ufeffconfig:\r\n  a: 0755\r\n  b: 1.10\r\nephemeral: true\r\n", model)).toEqual(
    model,
  );
  expect(() => fromYaml("", model)).toThrow("map of fields");
  expect(() => fromYaml("confg: {}", model)).toThrow('Unknown field "confg"');
  expect(() => fromYaml("devices: {root: disk}", model)).toThrow("a map of maps");
});

test("evacuated voters count for the quorum, and stand-bys do not", () => {
  const voters = ["Online", "Evacuated", "Offline"].map((status) => ({
    server_name: status,
    status,
    roles: ["database"],
  }));
  const members = [
    ...voters,
    { server_name: "other", status: "Online", roles: ["database-standby"] },
  ];
  expect(["other", "Offline", "Evacuated"].map((name) => spareVoters(members, name))).toEqual([
    0, 0, -1,
  ]);
});

test("only independent steps continue after a failure", async () => {
  const steps: Step[] = [
    { command: "a", subject: "web", request: () => Promise.reject(new Error("busy")) },
    { command: "b", request: () => Promise.resolve() },
  ];
  expect(await runSteps(steps, false, () => undefined)).toMatchObject({
    done: [],
    errors: ["web: busy"],
  });
  expect(await runSteps(steps, true, () => undefined)).toMatchObject({
    done: ["b"],
    errors: ["web: busy"],
  });
});

test("each selected object has one result, which a later attempt replaces", async () => {
  const selection = { subjects: ["web", "db", "idle"], skipped: "It is stopped." };
  const action = { independent: true, selection };
  const failing: Step = { command: "a", subject: "web", request: () => Promise.reject("busy") };
  const steps = [failing, { command: "b", subject: "db", request: () => Promise.resolve() }];
  const first = await runSteps(steps, true, () => undefined);
  const retry = { ...failing, request: () => Promise.resolve() };
  const second = await runSteps([retry], true, () => undefined);

  expect(resultsOf(action, steps, first.results)).toEqual([
    { subject: "web", status: "Failed", reason: "busy" },
    { subject: "db", status: "Done" },
    { subject: "idle", status: "Skipped", reason: "It is stopped." },
  ]);
  expect(
    resultsOf(action, steps, [...first.results, ...second.results]).map(({ status }) => status),
  ).toEqual(["Done", "Done", "Skipped"]);
  expect(resultsOf({ independent: true }, [failing], first.results)).toEqual([]);
});
