// Changes of rule sets.

import type { Step } from "../../actions/action";
import { modify } from "../../api/modify";
import { checked, endpoint } from "../../api/routes";
import { differences } from "../../editor/document";
import { assignments, lxc } from "../../lib/command";
import { type RouteUrl, url } from "../../lib/url";
import type { DirectedRule, Rule, RuleSet } from "./rules";

/** A rule whose fields are all empty. `rule remove` accepts any value for a field that it is not given. */
const BLANK: Rule = {
  action: "",
  protocol: "",
  source: "",
  destination: "",
  source_port: "",
  destination_port: "",
  icmp_type: "",
  icmp_code: "",
  description: "",
  state: "",
};

export interface RuleSetName {
  name: string;
  project: string;
}

interface Replacement {
  removed?: DirectedRule;
  added?: DirectedRule[];
}

export function createRuleSet({ name, project }: RuleSetName, description: string): Step {
  const commands = [
    lxc("network acl create", [name], { project }),
    description &&
      lxc("network acl set", [name, `description=${description}`], { property: true, project }),
  ];

  return {
    command: commands.filter(Boolean).join("\n"),
    request: checked({
      method: "POST",
      url: url("/1.0/network-acls", { project }),
      body: { name, description },
    }),
  };
}

/** Adds rules, removes one, or does both in one request. */
export function replaceRule(set: RuleSetName, { removed, added = [] }: Replacement): Step {
  const command = (verb: string, { direction, rule }: DirectedRule, defaults: Rule = {}): string =>
    lxc(
      `network acl rule ${verb}`,
      [set.name, direction, ...assignments({ ...defaults, ...rule })],
      {
        project: set.project,
      },
    );

  return {
    command: [
      removed && command("remove", removed, BLANK),
      ...added.map((rule) => command("add", rule)),
    ]
      .filter(Boolean)
      .join(" &&\n"),
    request: () =>
      modify(ruleSetUrl(set), (present: RuleSet) => replaced(present, { removed, added })),
  };
}

function replaced(
  { ingress, egress }: RuleSet,
  { removed, added = [] }: Replacement,
): Pick<RuleSet, "ingress" | "egress"> {
  const rules = { ingress: [...ingress], egress: [...egress] };

  if (removed) {
    const index = rules[removed.direction].findIndex(
      (rule) => differences(rule, removed.rule).length === 0,
    );
    if (index < 0) {
      throw new Error("The rule was changed or removed in the meantime.");
    }
    rules[removed.direction].splice(index, 1);
  }
  for (const { direction, rule } of added) {
    rules[direction].push(rule);
  }
  return rules;
}

function ruleSetUrl({ name, project }: RuleSetName): RouteUrl<"/1.0/network-acls/{name}"> {
  return url(endpoint("/1.0/network-acls/{name}", name), { project });
}
