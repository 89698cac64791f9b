// The firewall rules that apply to an instance.

import type { JSX } from "preact";
import { ActionButton } from "../../../actions/dialog";
import { can } from "../../../state/rights";
import { Card } from "../../../ui/layout";
import { Loaded } from "../../../ui/status";
import { describeScope, guardOf, ruleSetsOf, unmatchedOf } from "../../network/guards";
import {
  type Attachment,
  addressesOf,
  attachmentsOf,
  type Networking,
} from "../../network/networking";
import { describeOtherTraffic } from "../../network/reach";
import { RuleTable } from "../../network/rule-list";
import { concerns, type RuleSet, rulesOf } from "../../network/rules";
import { useRuleSets } from "../../network/shared-lists";
import { useMayCreate, useOwner } from "../../resources/scope";
import { addInstanceRule, allowOnlyPorts, ruleSetName } from "./instance-rule";
import type { SectionProps } from "./section";

export function Firewall(props: SectionProps & { networking: Networking }): JSX.Element | null {
  const { instance, networking } = props;
  const result = useRuleSets(instance.project);
  const attachments = attachmentsOf(networking, instance);
  if (attachments.length === 0) {
    return null;
  }

  return (
    <Card title="Firewall">
      <Loaded result={result}>
        {(sets) =>
          attachments.map((attachment) => (
            <NicRules key={attachment.nic.name} {...props} sets={sets} attachment={attachment} />
          ))
        }
      </Loaded>
    </Card>
  );
}

interface NicRulesProps extends SectionProps {
  sets: RuleSet[];
  networking: Networking;
  attachment: Attachment;
}

function NicRules({ instance, networking, sets, attachment }: NicRulesProps): JSX.Element {
  const { project } = instance;
  const guard = guardOf(attachment, project, []);
  const addresses = addressesOf(networking, instance, attachment.nic);
  const applied = ruleSetsOf(guard);
  const rules = sets
    .filter((set) => applied.includes(set.name))
    .flatMap(rulesOf)
    .filter((rule) => concerns(rule, addresses));
  const hidden = applied.filter((one) => !sets.some((set) => set.name === one));

  const own = sets.find((set) => set.name === ruleSetName(instance));
  const context = { instance, guard, addresses, own };
  const mayCreate = useMayCreate(useOwner(project, "features.networks"), "can_create_network_acls");
  const mayAdd = guard.mayEdit && addresses.length > 0 && (own ? can(own, "can_edit") : mayCreate);

  return (
    <>
      <div class="row between">
        <div>
          <h3>
            {attachment.nic.name} on {guard.network.name}
          </h3>
          <p class="muted">
            {describeOtherTraffic(guard).join(" ")}
            {rules.length > 0 && ` ${describeScope(guard)}`}
            {hidden.length > 0 &&
              ` Your permissions do not include the rules of ${hidden.join(", ")}.`}
          </p>
        </div>
        {mayAdd && (
          <div class="row">
            {unmatchedOf(guard).ingress === "allow" && (
              <ActionButton label="Allow only some ports" action={allowOnlyPorts(context)} />
            )}
            <ActionButton label="Add rule" action={addInstanceRule(context)} />
          </div>
        )}
      </div>
      {rules.length > 0 && (
        <RuleTable rules={rules} project={project} guards={[guard]} own={addresses} />
      )}
    </>
  );
}
