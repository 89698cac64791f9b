import { expect, test } from "@playwright/test";
import type { Instance, Network, Profile } from "../src/api/types";
import { type Config, merge } from "../src/editor/document";
import { mayInherit } from "../src/editor/inheritance";
import {
  apply,
  applyOnlyRules,
  type Guard,
  guardOf,
  networkGuard,
  withdraw,
} from "../src/pages/network/guards";
import type { Attachment } from "../src/pages/network/networking";
import { describeOutcome } from "../src/pages/network/reach";
import { replaceRule } from "../src/pages/network/rule-steps";
import { type Caller, session } from "../src/state/session";

const SETS = "security.acls";
const INGRESS = "security.acls.default.ingress.action";
const EGRESS = "security.acls.default.egress.action";
const USUAL = { ingress: "reject", egress: "allow" };

test.beforeAll(() => session.set({ phase: "active", caller: { isAdmin: true } as Caller }));
test.afterAll(() => session.set({ phase: "starting" }));

/** Returns the guards of an OVN network and of its instances `web` and `db`. */
function guardsOf(config: Config, web: Config, db: Config): Record<"blue" | "web" | "db", Guard> {
  const network = { name: "blue", type: "ovn", config } as Network;
  const attach = (name: string, options: Config): Attachment => ({
    instance: { name, project: "default" } as Instance,
    nic: { name: "eth0", options },
    network,
  });
  const nics: [Attachment, Attachment] = [attach("web", web), attach("db", db)];

  return {
    blue: networkGuard(network, "default", nics),
    web: guardOf(nics[0], "default", nics),
    db: guardOf(nics[1], "default", nics),
  };
}

test("the first rule of a NIC allows its other traffic, and affects no neighbour", () => {
  const { web } = guardsOf({}, {}, { [SETS]: "database" });
  expect(describeOutcome(web, applyOnlyRules(web, "own"))).toEqual([
    "Traffic that no rule matches is allowed.",
  ]);
});

test("an OVN network keeps its actions for the NICs with their own rule sets", () => {
  const { blue } = guardsOf({ [SETS]: "all", [EGRESS]: "allow" }, {}, { [SETS]: "database" });
  const edit = withdraw(blue, "all", USUAL);

  expect(edit(blue.config)).toEqual({ [SETS]: "" });
  expect(describeOutcome(blue, edit)).toEqual([
    "Only instances with their own rule sets are filtered.",
    "Exception for db/eth0: If no rule matches, incoming traffic is rejected and outgoing traffic is allowed.",
  ]);
});

test("a network names the NICs that override its actions", () => {
  const { blue } = guardsOf({}, { [SETS]: "own", [INGRESS]: "allow" }, {});
  expect(describeOutcome(blue, apply("all", USUAL))).toContain(
    "Exception for web/eth0: Traffic that no rule matches is allowed.",
  );
});

test("a NIC keeps its actions only while it inherits rule sets", () => {
  const own = { [SETS]: "database", [INGRESS]: "reject" };
  const { db } = guardsOf({ [SETS]: "all", [INGRESS]: "allow" }, {}, own);
  const edit = withdraw(db, "database", USUAL);
  expect(edit(own)).toEqual({ [SETS]: "" });
  expect(describeOutcome(db, edit)[0]).toBe("Traffic that no rule matches is rejected.");

  const alone = withdraw(guardsOf({}, {}, own).db, "database", USUAL);
  expect(alone(own)).toEqual({ [SETS]: "", [INGRESS]: "", [EGRESS]: "" });
});

test("an unknown profile may provide any device", () => {
  const instance = { profiles: ["base"] } as Instance;
  const base = (devices: object): Profile[] => [{ name: "base", devices } as Profile];
  const lists = [undefined, [], base({ eth0: {} }), base({})];
  expect(lists.map((profiles) => mayInherit(instance, profiles, "eth0"))).toEqual([
    true,
    true,
    true,
    false,
  ]);
});

test("a merge keeps only my version of a rule that both sides have edited", () => {
  const rule = (destination_port: string, source = ""): Config => ({
    action: "allow",
    protocol: "tcp",
    source,
    destination_port,
  });
  const added = rule("22", "10.0.0.7");

  expect(merge([rule("80")], [rule("81")], [added, rule("82")])).toEqual([rule("81"), added]);
  expect(merge([rule("80")], [rule("81")], [added, rule("81")])).toEqual([rule("81"), added]);
  expect(merge([rule("80")], [], [rule("82")])).toEqual([]);
  expect(merge([rule("80")], [rule("81")], [rule("80"), added])).toEqual([rule("81"), added]);
});

test("the command that changes a rule matches only that rule, and stops after a failure", () => {
  const { command } = replaceRule(
    { name: "web", project: "default" },
    {
      removed: { direction: "ingress", rule: { action: "allow", state: "enabled" } },
      added: [{ direction: "ingress", rule: { action: "drop" } }],
    },
  );
  expect(command.split("\n")).toEqual([
    "lxc network acl rule remove web ingress action=allow protocol= source= destination= source_port= destination_port= icmp_type= icmp_code= description= state=enabled --project default &&",
    "lxc network acl rule add web ingress action=drop --project default",
  ]);
});
