// Changes of rule sets.

import type { UndoableStep } from "../../actions/undo";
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
  added?: DirectedRule;
}

export function createRuleSet({ name, project }: RuleSetName, description: string): UndoableStep {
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
    undo: { method: "DELETE", url: ruleSetUrl({ name, project }) },
  };
}

/** Adds a rule, removes one, or does both in one request. */
export function replaceRule(set: RuleSetName, { removed, added }: Replacement): UndoableStep {
  const command = (verb: string, { direction, rule }: DirectedRule, defaults: Rule = {}): string =>
    lxc(
      `network acl rule ${verb}`,
      [set.name, direction, ...assignments({ ...defaults, ...rule })],
      {
        project: set.project,
      },
    );
  const request = (replacement: Replacement) => (): Promise<void> =>
    modify(ruleSetUrl(set), (present: RuleSet) => replaced(present, replacement));

  return {
    command: [removed && command("remove", removed, BLANK), added && command("add", added)]
      .filter(Boolean)
      .join(" &&\n"),
    request: request({ removed, added }),
    undo: request({ removed: added, added: removed }),
  };
}

function replaced(
  { ingress, egress }: RuleSet,
  { removed, added }: Replacement,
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
  if (added) {
    rules[added.direction].push(added.rule);
  }
  return rules;
}

function ruleSetUrl({ name, project }: RuleSetName): RouteUrl<"/1.0/network-acls/{name}"> {
  return url(endpoint("/1.0/network-acls/{name}", name), { project });
}
