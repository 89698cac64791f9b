// A firewall rule for a single instance. It names the instance's addresses, and has its own rule set.
//
// The daemon recognises that set by its name and description, and replaces addresses that change.

import type { Action } from "../../../actions/action";
import type { Instance } from "../../../api/types";
import { qualified } from "../../../lib/format";
import { TextField } from "../../../ui/fields";
import { Notice } from "../../../ui/status";
import {
  after,
  applyOnlyRules,
  describeScope,
  type Guard,
  ruleSetsOf,
  unmatchedOf,
} from "../../network/guards";
import { portsProblem } from "../../network/lists";
import { describeOutcome } from "../../network/reach";
import { RuleFields } from "../../network/rule-form";
import { createRuleSet, replaceRule } from "../../network/rule-steps";
import {
  type DirectedRule,
  NEW_RULE,
  type RuleSet,
  type RuleValues,
  toRule,
} from "../../network/rules";
import { Sentences } from "../../network/sentences";
import { type Change, withPreview } from "./change";

const NAME_MAX = 63;

interface Context {
  instance: Instance;
  guard: Guard;
  addresses: string[];
  /** The rule set of the instance, if it exists. */
  own?: RuleSet;
}

interface OpenPorts {
  tcp: string;
  udp: string;
}

export function ruleSetName({ name, project }: Instance): string {
  const words = project === "default" ? name : `${project}-${name}`;
  return `instance-${words}`
    .replace(/[^a-z\d]/gi, "-")
    .slice(0, NAME_MAX)
    .replace(/-+$/, "");
}

export function addInstanceRule(context: Context): Action<RuleValues> {
  const { instance, guard } = context;
  const edit = applyOnlyRules(guard, ruleSetName(instance));
  const unmatched = unmatchedOf(after(guard, edit));

  return withPreview({
    title: `Add a firewall rule for ${qualified(instance)}`,
    verb: "Add",
    description: describeScope(guard),
    initial: { ...NEW_RULE, action: unmatched.ingress === "allow" ? "reject" : "allow" },
    form: (form) => (
      <>
        <RuleFields {...form} isForInstance />
        <Notice tone="neutral">
          <Sentences of={describeOutcome(guard, edit)} />
          {form.values.action === "allow" && unmatched[form.values.direction] === "allow" && (
            <p>
              This traffic is already allowed. To close the other ports, use "Allow only some
              ports".
            </p>
          )}
        </Notice>
      </>
    ),
    steps: (values) => addRules(context, [values]),
  });
}

/** Rejects incoming connections to all other ports. It needs a network that allows unmatched traffic. */
export function allowOnlyPorts(context: Context): Action<OpenPorts> {
  const { instance, guard } = context;
  const edit = applyOnlyRules(guard, ruleSetName(instance));
  const rejection = (protocol: string, ports: string): RuleValues => ({
    ...NEW_RULE,
    action: "reject",
    protocol,
    ports,
    isInverted: true,
  });

  return withPreview({
    title: `Allow only some ports of ${qualified(instance)}`,
    verb: "Apply",
    description: `Incoming connections to all other ports are rejected. Pings and outgoing connections stay possible. ${describeScope(guard)}`,
    initial: { tcp: "", udp: "" },
    form: ({ values, bind }) => (
      <>
        <div class="grid">
          <TextField
            label="Open TCP ports"
            placeholder="None"
            hint="Such as 22, 80, 443."
            error={portsProblem(values.tcp)}
            {...bind("tcp")}
          />
          <TextField
            label="Open UDP ports"
            placeholder="None"
            error={portsProblem(values.udp)}
            {...bind("udp")}
          />
        </div>
        <Notice tone="neutral">
          <Sentences of={describeOutcome(guard, edit)} />
          <p>To open further ports later, change the two rules that this adds.</p>
        </Notice>
      </>
    ),
    steps: ({ tcp, udp }) => addRules(context, [rejection("tcp", tcp), rejection("udp", udp)]),
  });
}

/** The rules come last and in one request, because an empty rule set changes no traffic. */
function addRules({ instance, guard, addresses, own }: Context, all: RuleValues[]): Change[] {
  const { project } = instance;
  const name = ruleSetName(instance);
  const description = `Rules for the instance ${qualified(instance)}`;

  return [
    ...(own ? [] : [createRuleSet({ name, project }, description)]),
    ...(ruleSetsOf(guard).includes(name) ? [] : [guard.set(applyOnlyRules(guard, name))]),
    replaceRule({ name, project }, { added: all.map((values) => ruleFor(addresses, values)) }),
  ];
}

function ruleFor(addresses: string[], values: RuleValues): DirectedRule {
  const { direction, protocol } = values;

  // The server rejects addresses of the other family in rules for ICMP.
  const local = addresses.filter(
    (address) => !protocol.startsWith("icmp") || address.includes(":") === (protocol === "icmp6"),
  );
  return {
    direction,
    rule: toRule({ ...values, local: (local.length > 0 ? local : addresses).join() }),
  };
}
