// The remedies of a finding: buttons for those that the console can run, and advice for the others.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { unchecked } from "../../api/routes";
import type { Finding, Remedy, RemedyRequest } from "../../api/types";
import { withDates, withoutPrecision } from "../../lib/format";
import { useHeartbeat } from "../../state/lists";
import { canAdminister } from "../../state/rights";
import { Checkbox } from "../../ui/fields";
import { addMember } from "../cluster/actions";
import { failOver } from "../cluster/failover";
import { removeDeadMember } from "../cluster/remove";
import { memberOf } from "./doctor";
import { failoverOf, isRemoval, type Risk, riskOf } from "./risks";

export function Remedies({ finding }: { finding: Finding }): JSX.Element {
  // Without a quorum, the server accepts no change from a browser, so the commands are shown.
  const mayAct = !useHeartbeat().stale && canAdminister();
  const offers = finding.remedies.map((remedy) => ({
    remedy,
    control: controlOf(finding, remedy, mayAct),
  }));
  const manual = offers.filter(({ control }) => !control).map(({ remedy }) => remedy);

  return (
    <>
      {manual.map(({ purpose, command }) => (
        <small key={purpose + command}>
          {withDates(purpose)}
          {purpose && command && ": "}
          {command && <code>{command}</code>}
        </small>
      ))}
      <div class="row">
        {offers.map(({ control }) => control)}
        <a href={`/documentation/problems.html#${finding.code}`} target="_blank" rel="noopener">
          Explanation
        </a>
      </div>
    </>
  );
}

function controlOf(finding: Finding, remedy: Remedy, mayAct: boolean): JSX.Element | undefined {
  const { command, request } = remedy;
  if (command.startsWith("lxc protect status")) {
    return (
      <a class="button" href="/ui/protection">
        Check protection
      </a>
    );
  }

  if (command.startsWith("lxc backup target check") && mayAct) {
    return (
      <a class="button" href="/ui/targets">
        Check the target
      </a>
    );
  }
  if (command.startsWith("lxc cluster add") && mayAct) {
    return <ActionButton look="primary" label="Add a member" action={addMember} />;
  }

  if (!request || !mayAct) {
    return undefined;
  }

  const member = memberOf(finding);
  const failover = failoverOf(remedy);
  if (member && failover) {
    const label = failover.force ? "Force failover" : "Fail over all";
    return <ActionButton look="primary" label={label} action={failOver(member, failover.force)} />;
  }
  if (member && isRemoval(remedy)) {
    return (
      <ActionButton look="danger" label={`Remove ${member}`} action={removeDeadMember(member)} />
    );
  }

  const risk = riskOf(finding.code, remedy);
  return risk && <ActionButton action={apply(finding, { ...remedy, request }, risk)} />;
}

function apply(
  { problem }: Finding,
  { purpose, command, request }: Remedy & { request: RemedyRequest },
  { verb, effect, loss, condition }: Risk,
): Action<{ isConfirmed: boolean }> {
  return {
    title: verb,
    verb,
    description: withoutPrecision(problem),
    initial: { isConfirmed: !condition },
    form: ({ bind }) => (
      <>
        <p>{effect}</p>
        {loss && purpose && <small>{withDates(purpose)}</small>}
        {condition && <Checkbox label={condition} {...bind("isConfirmed")} />}
      </>
    ),
    destroys: () => loss ?? false,
    steps: ({ isConfirmed }) =>
      isConfirmed
        ? [{ command, request: { ...request, body: unchecked(request.body ?? undefined) } }]
        : [],
  };
}
