import { expect, test } from "@playwright/test";
import type { Instance, Volume } from "../src/api/types";
import { canShow, errorsAbout, type KeyType, typeOf } from "../src/editor/types";
import { mountProblem } from "../src/pages/instances/resources/mounts";
import { candidatesFor, obstacleOf } from "../src/pages/instances/resources/volumes";
import { cleanList, otherPorts, overlap, portsProblem } from "../src/pages/network/lists";
import {
  concerns,
  describeTraffic,
  NEW_RULE,
  type Rule,
  toRule,
  toValues,
} from "../src/pages/network/rules";

test("keys get their controls from the metadata", () => {
  const of = (key: string, type: string, longdesc = ""): KeyType =>
    typeOf(key, { type, longdesc, scope: "global", shortdesc: "" });

  expect(of("boot.autostart", "bool")).toEqual({ control: "choice", choices: ["true", "false"] });
  expect(of("boot.mode", "string", "Possible values are `a-b`, `c`.")).toEqual({
    control: "choice",
    choices: ["a-b", "c"],
  });
  expect(of("limits.processes", "integer").control).toBe("number");
  expect(of("limits.memory", "string").control).toBe("size");
  expect(of("security.idmap.size", "string").control).toBe("text");
});

test("a value that its control would alter stays text", () => {
  expect(["", "-3", "5m"].map((value) => canShow({ control: "number" }, value))).toEqual([
    true,
    true,
    false,
  ]);
  expect(["50%", "3GB", "(hidden)"].map((value) => canShow({ control: "size" }, value))).toEqual([
    true,
    true,
    false,
  ]);
});

test("an error belongs only to the key that it names", () => {
  const ofDevice = 'Device validation failed for "data": Invalid value for device option "size"';

  expect("Invalid value (limits.cpu)").toMatch(errorsAbout("limits.cpu"));
  expect("Invalid value (limits.cpu.priority)").not.toMatch(errorsAbout("limits.cpu"));
  expect('Unknown key: limits.cpus; did you mean "limits.cpu"?').not.toMatch(
    errorsAbout("limits.cpu"),
  );
  expect(ofDevice).toMatch(errorsAbout("size", "data"));
  expect(ofDevice).not.toMatch(errorsAbout("size", "root"));
  expect(ofDevice).not.toMatch(errorsAbout("size"));
});

test("pasted lists equal clean ones, and wrong ports are rejected", () => {
  expect(cleanList("\ufeff 80, 443\r\n8000 - 8100,")).toBe("80,443,8000-8100");
  expect(["", "80, 90-99"].map(portsProblem)).toEqual(["", ""]);
  for (const wrong of ["0", "65536", "90-80", "http", "80-", "1-2-3"]) {
    expect(portsProblem(wrong), wrong).toContain("Enter ports");
  }
});

test("ranges of ports overlap", () => {
  expect(["85", "70-80", "91, 79"].map((list) => overlap("80-90", list))).toEqual([
    true,
    true,
    false,
  ]);
});

test("the other ports cover exactly the gaps", () => {
  expect(otherPorts("443,80")).toBe("1-79,81-442,444-65535");
  expect(otherPorts("1-10,5-8,12,65535")).toBe("11,13-65534");
  expect(otherPorts("1-65535")).toBe("");
});

test("a rule survives its form unchanged", () => {
  const rules: Rule[] = [
    { action: "drop", protocol: "udp", source_port: "53", source: "10.0.0.0/8", state: "logged" },
    {
      action: "allow",
      protocol: "icmp4",
      icmp_type: "8",
      destination: "10.1.1.1",
      state: "enabled",
    },
    { action: "reject", protocol: "tcp", destination_port: "1-79,81-65535", state: "disabled" },
    {
      action: "reject",
      protocol: "tcp",
      destination_port: "1-100,50-79,81-65535,90-65535",
      state: "enabled",
    },
    {
      action: "reject",
      protocol: "tcp",
      destination_port: "1-10,11-20,30-65535",
      state: "enabled",
    },
  ];
  for (const rule of rules) {
    expect(toRule(toValues({ direction: "egress", rule }), rule)).toEqual(rule);
  }

  const rule = toRule({ ...NEW_RULE, ports: "80, 443", isInverted: true });
  expect(describeTraffic({ direction: "ingress", rule })).toBe("TCP except 80, 443");
});

test("only rules for other single addresses are hidden from an instance", () => {
  const shown = ["", "10.0.0.5", "10.0.0.0/24", "10.0.0.6"].map((destination) =>
    concerns({ direction: "ingress", rule: { destination } }, ["10.0.0.5"]),
  );
  expect(shown).toEqual([true, true, true, false]);
});

test("volumes of other members come last and name their member, unless they are shared", () => {
  const instance = { name: "web", type: "virtual-machine", location: "node1" } as Instance;
  const volume = (name: string, location: string, content_type = "filesystem"): Volume =>
    ({ name, location, content_type, pool: "local", used_by: [] as string[] }) as Volume;
  const all = [
    volume("far", "node2"),
    volume("near", "node1"),
    volume("ceph", ""),
    volume("cd", "node2", "iso"),
  ];

  const offered = candidatesFor(instance, all);
  expect(offered.map(({ name }) => name)).toEqual(["near", "ceph", "cd", "far"]);
  expect(offered.map((one) => obstacleOf(one, instance, all))).toEqual([
    "",
    "",
    "",
    expect.stringContaining("is on node2"),
  ]);
});

test("a folder that has a disk is rejected in each spelling of its path", () => {
  const expanded_devices = {
    root: { type: "disk", path: "/" },
    data: { type: "disk", path: "/mnt/data/" },
    block: { type: "disk" },
  };
  const problem = (path: string): string =>
    mountProblem({ expanded_devices } as unknown as Instance, path);

  for (const path of ["/mnt/data", " /mnt/data/ ", "//mnt/./data", "/mnt/other/../data"]) {
    expect(problem(path), path).toContain("The disk data ");
  }
  expect(problem("/mnt/..")).toContain("The disk root ");
  expect(["", "/mnt", "/mnt/data/below", "/mnt/data-2"].map(problem)).toEqual(["", "", "", ""]);
  expect(problem("mnt")).toContain("Enter a path");
});
