// The table of firewall rules, and the dialogs that change them.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { path, url } from "../../lib/url";
import { can } from "../../state/rights";
import { Badge, Notice } from "../../ui/status";
import { Table } from "../../ui/table";
import type { Guard } from "./guards";
import { readable } from "./lists";
import { describeOtherTraffic } from "./reach";
import { RuleFields } from "./rule-form";
import { type RuleSetName, replaceRule } from "./rule-steps";
import {
  ACTIONS,
  DIRECTIONS,
  type DirectedRule,
  describeTraffic,
  type ListedRule,
  NEW_RULE,
  type RuleValues,
  toRule,
  toValues,
} from "./rules";

const GUARDS_SHOWN = 3;

interface RuleTableProps {
  rules: ListedRule[];
  project: string;
  /** The networks and NICs on which the rules take effect. */
  guards: Guard[];
  /** The addresses of the instance whose rules these are. They come from several rule sets. */
  own?: string[];
}

export function RuleTable({ rules, project, guards, own }: RuleTableProps): JSX.Element {
  const buttons = (listed: ListedRule): JSX.Element | false => {
    const set = { name: listed.set.name, project };
    return (
      can(listed.set, "can_edit") && (
        <>
          <ActionButton label="Change" action={editRule(set, guards, listed)} />
          <ActionButton action={removeRule(set, guards, listed)} />
        </>
      )
    );
  };

  return (
    <Table
      label="Rules"
      rows={[...rules].sort((a, b) => rankOf(a) - rankOf(b))}
      rowKey={({ set, direction, rule }) => JSON.stringify([set.name, direction, rule])}
      columns={[
        { title: "Action", cell: (listed) => <Verdict {...listed} /> },
        { title: "Traffic", cell: (listed) => <Traffic {...listed} /> },
        { title: "From", cell: (listed) => addressesOf(listed, "source", own), kind: "detail" },
        { title: "To", cell: (listed) => addressesOf(listed, "destination", own), kind: "detail" },
        own !== undefined && {
          title: "Rule set",
          cell: ({ set }) => (
            <a href={url(path`/ui/firewall/${set.name}`, { project })}>{set.name}</a>
          ),
          kind: "detail",
        },
        { title: "Actions", cell: buttons, kind: "actions" },
      ]}
    />
  );
}

/** Orders rules by their direction, and then as they take effect. */
function rankOf({ direction, rule }: DirectedRule): number {
  const actions = Object.keys(ACTIONS);
  return (direction === "egress" ? actions.length : 0) + actions.indexOf(rule.action ?? "");
}

function Verdict({ rule: { action = "", state } }: DirectedRule): JSX.Element {
  const tone = action === "allow" ? "good" : "bad";
  return (
    <>
      <Badge tone={state === "disabled" ? "neutral" : tone}>{ACTIONS[action]}</Badge>
      {state !== "enabled" && <small>{state === "disabled" ? "Off" : "Logged"}</small>}
    </>
  );
}

function Traffic({ direction, rule }: DirectedRule): JSX.Element {
  const { remote } = toValues({ direction, rule });
  return (
    <>
      <span>
        {DIRECTIONS[direction]}: {describeTraffic({ direction, rule })}
      </span>
      {remote && (
        <small class="brief">{`${direction === "ingress" ? "From" : "To"} ${remote}`}</small>
      )}
      <small>{rule.description}</small>
    </>
  );
}

function addressesOf(
  { direction, rule }: DirectedRule,
  end: "source" | "destination",
  own: string[] = [],
): string {
  const isRemote = (direction === "ingress") === (end === "source");
  if (own.length > 0 && rule[end] === own.join()) {
    return "This instance";
  }
  return readable(rule[end] ?? (isRemote ? "Anywhere" : "All instances"));
}

function Remainder({ name, guards }: { name: string; guards: Guard[] }): JSX.Element {
  return (
    <Notice tone="neutral">
      <p>
        {guards.length > 0
          ? `The change takes effect wherever the rule set ${name} applies.`
          : "This rule set has no effect until you apply it."}
      </p>
      {guards.slice(0, GUARDS_SHOWN).map((guard) => (
        <p key={guard.label}>
          {guard.label}: {describeOtherTraffic(guard).join(" ")}
        </p>
      ))}
      {guards.length > GUARDS_SHOWN && <p>and {guards.length - GUARDS_SHOWN} more</p>}
    </Notice>
  );
}

/** Returns the dialog that changes a rule, or adds one. */
export function editRule(
  set: RuleSetName,
  guards: Guard[],
  former?: DirectedRule,
): Action<RuleValues> {
  return {
    title: former ? `Change a rule of ${set.name}` : `Add a rule to ${set.name}`,
    verb: former ? "Save" : "Add",
    initial: former ? toValues(former) : NEW_RULE,
    form: (form) => (
      <>
        <RuleFields {...form} />
        <Remainder name={set.name} guards={guards} />
      </>
    ),
    steps: (values) => [
      replaceRule(set, {
        removed: former,
        added: [{ direction: values.direction, rule: toRule(values, former?.rule) }],
      }),
    ],
  };
}

function removeRule(set: RuleSetName, guards: Guard[], removed: DirectedRule): Action {
  return {
    title: `Remove a rule from ${set.name}`,
    verb: "Remove",
    description: `${ACTIONS[removed.rule.action ?? ""]} ${DIRECTIONS[removed.direction].toLowerCase()}: ${describeTraffic(removed)}`,
    initial: {},
    form: () => <Remainder name={set.name} guards={guards} />,
    steps: () => [replaceRule(set, { removed })],
  };
}
