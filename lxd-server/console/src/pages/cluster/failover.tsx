// The failover of the instances of a dead member.

import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import type { Action, Form } from "../../actions/action";
import { checked } from "../../api/routes";
import type { PlannedFailover } from "../../api/types";
import { lxc } from "../../lib/command";
import { count, qualified } from "../../lib/format";
import { type Params, url } from "../../lib/url";
import type { InstanceName } from "../../state/instances";
import { useMembers } from "../../state/lists";
import { Checkbox } from "../../ui/fields";
import { Badge, Loaded, Notice } from "../../ui/status";
import { FAILOVER, PlanTable, staysDown, usePlan } from "./plan";

export interface Takeover {
  force: boolean;
  /** Whether the user has confirmed that the host is off. */
  isOff: boolean;
  /** Whether the plan is shown, and the action can follow it. */
  isReady: boolean;
}

/** Fails over one instance of a member, or all of them. */
export function failOver(
  member: string,
  force: boolean,
  instance?: InstanceName,
): Action<Takeover, { plan: PlannedFailover[] }> {
  const subject = instance ? { instance: instance.name } : { member };
  const project = instance?.project;

  return {
    title: `Fail over ${instance ? qualified(instance) : `the instances of ${member}`}`,
    verb: "Fail over",
    description: `Replicas on other members take over, without the changes that they have not received. If ${member} returns, it delivers those as snapshots.`,
    initial: { force, isOff: false, isReady: false },
    form: (form) => (
      <>
        <Confirmation {...form} member={member} selection={{ ...subject, project }} />
        <Checkbox
          label="Force"
          hint="Also uses replicas that lack confirmed writes or cannot start, and ignores a suspension of failovers."
          {...form.bind("force")}
        />
      </>
    ),
    steps: ({ force, isOff, isReady }) =>
      isOff && isReady
        ? [
            {
              command: instance
                ? lxc("protect failover", [instance.name], { force, project })
                : lxc("protect failover", [], { member, force }),
              request: checked({
                method: "POST",
                url: url(FAILOVER, { project }),
                body: { ...subject, force },
              }),
            },
          ]
        : [],
    result: ({ plan }) => <Outcome plan={plan} />,
  };
}

interface ConfirmationProps extends Form<Takeover> {
  member: string;
  selection: Params;
  isRemoval?: boolean;
}

/** Shows the plan, and asks whether the host is off. */
export function Confirmation(props: ConfirmationProps): JSX.Element {
  const { values, bind, member, selection, isRemoval } = props;
  const plan = usePlan({ ...selection, force: values.force });
  // With force, the server would also take the instances from a member that has returned.
  const isOffline = useMembers().data?.some(
    ({ server_name, status }) => server_name === member && status === "Offline",
  );

  const hasEffect = plan.data && (isRemoval || plan.data.some(({ target }) => target));
  const isReady = Boolean(isOffline && hasEffect);
  useEffect(() => bind("isReady").onChange(isReady), [isReady]);

  const outcome = ({ target, starts, problem }: PlannedFailover): JSX.Element =>
    target ? (
      <Badge
        tone={problem ? "warning" : "good"}
      >{`${starts ? "Restarts on" : "Moves to"} ${target}`}</Badge>
    ) : (
      <Badge tone="bad">{isRemoval ? "Is lost" : "Stays down"}</Badge>
    );

  return (
    <>
      <Loaded result={plan}>{(steps) => <PlanTable steps={steps} outcome={outcome} />}</Loaded>
      {isOffline ? (
        <Checkbox
          label={`I have made sure that ${member} is off`}
          hint="If it is only cut off from the network, its instances may then run twice."
          {...bind("isOff")}
        />
      ) : (
        <Notice tone="warning">
          {member} does not count as offline. It has returned, or has only just failed.
        </Notice>
      )}
    </>
  );
}

function Outcome({ plan }: { plan: PlannedFailover[] }): JSX.Element {
  const down = plan.filter(staysDown).length;
  const outcome = (step: PlannedFailover): JSX.Element =>
    staysDown(step) ? (
      <Badge tone="bad">Stays down</Badge>
    ) : (
      <Badge tone={step.problem ? "warning" : "good"}>Now on {step.target}</Badge>
    );

  return (
    <>
      <Notice tone={down > 0 ? "warning" : "good"}>
        Failed over {plan.length - down} of {count(plan.length, "instance")}.
      </Notice>
      <PlanTable steps={plan} outcome={outcome} />
    </>
  );
}
