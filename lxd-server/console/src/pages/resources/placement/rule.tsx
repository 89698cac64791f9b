// The rule of a placement group, in words and as fields.

import type { JSX } from "preact";
import type { Form } from "../../../actions/action";
import { type Config, isOn } from "../../../editor/document";
import { Checkbox, Select } from "../../../ui/fields";

const TOGETHER = "together";

const POLICIES = [
  { value: "spread", label: "Apart, so that one failure does not stop all" },
  { value: "compact", label: "Close to each other" },
  { value: TOGETHER, label: "Together, with common failovers and backups" },
];
const SCOPES = [
  { value: "member", label: "Member" },
  { value: "failure-domain", label: "Failure domain, such as a rack" },
];

export interface Rule {
  policy: string;
  scope: string;
  isStrict: boolean;
}

export const NEW_RULE: Rule = { policy: "spread", scope: "member", isStrict: true };

export function RuleFields({ values, bind }: Form<Rule>): JSX.Element {
  const isTogether = values.policy === TOGETHER;
  return (
    <>
      <Select
        label="Keep the instances"
        options={POLICIES}
        hint={isTogether ? "They run on one member, move as one, and can share volumes." : ""}
        {...bind("policy")}
      />
      {!isTogether && (
        <>
          <Select label="Unit" options={SCOPES} {...bind("scope")} />
          <Checkbox
            label="Strict"
            hint="Rejects a new instance that would break the rule. A failover breaks it rather than leave an instance down."
            {...bind("isStrict")}
          />
        </>
      )}
    </>
  );
}

export function configOf({ policy, scope, isStrict }: Rule): Config {
  if (policy === TOGETHER) {
    return { policy: "compact", rigor: "strict", together: "true" };
  }
  return {
    policy,
    rigor: isStrict ? "strict" : "permissive",
    ...(scope !== "member" && { scope }),
  };
}

export function describeRule(config: Config): string {
  if (isOn(config.together)) {
    return "Together on one member";
  }

  const isByDomain = config.scope === "failure-domain";
  const spread = isByDomain ? "In different failure domains" : "On different members";
  const compact = isByDomain ? "In one failure domain" : "On one member";
  const rule = config.policy === "spread" ? spread : compact;
  return config.rigor === "strict" ? rule : `${rule}, if possible`;
}
