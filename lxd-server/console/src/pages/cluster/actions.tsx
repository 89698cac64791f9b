import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked, endpoint } from "../../api/routes";
import type { EvacuationStep, JoinToken, JoinTokenMetadata, Member } from "../../api/types";
import { lxc } from "../../lib/command";
import { bytes, date, qualified } from "../../lib/format";
import { encodeToken } from "../../lib/token";
import { path, url } from "../../lib/url";
import { instanceKey } from "../../state/instances";
import { useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { caller } from "../../state/session";
import { Code } from "../../ui/code";
import { Checkbox, type Option, Select, TextField } from "../../ui/fields";
import { Loaded } from "../../ui/status";
import { Table } from "../../ui/table";

const MODES: Option[] = [
  { value: "migrate", label: "Move all" },
  { value: "stop", label: "Stop all" },
];

export const addMember: Action<
  { name: string; domain: string; witness: boolean },
  JoinTokenMetadata
> = {
  title: "Add a member",
  verb: "Create token",
  description: "The new host joins with a token, which works once.",
  initial: { name: "", domain: "", witness: false },
  form: ({ bind }) => (
    <>
      <TextField label="Name" required {...bind("name")} />
      <TextField
        label="Failure domain"
        placeholder="default"
        hint="Shared by members that can fail together, such as those in one rack."
        {...bind("domain")}
      />
      <Checkbox label="Witness" hint="Votes, but has no instances." {...bind("witness")} />
    </>
  ),
  steps: ({ name, domain, witness }) => [
    {
      command: lxc("cluster add", [name], { "failure-domain": domain, witness }),
      request: checked({
        method: "POST",
        url: "/1.0/cluster/members",
        body: { server_name: name, failure_domain: domain, witness },
      }),
    },
  ],
  result: ({ serverName, fingerprint, addresses, secret, expiresAt }, { witness }) => {
    const token: JoinToken = {
      server_name: serverName,
      fingerprint,
      addresses,
      secret,
      expires_at: expiresAt,
    };
    return (
      <>
        <p>
          Run <code>{witness ? "lxd witness --token-file FILE" : "lxd init"}</code> on {serverName},
          and join the cluster with this token. It expires on {date(expiresAt)}.
        </p>
        <Code label="Join token" text={encodeToken(token)} />
      </>
    );
  },
};

export function revokeToken(name: string, operation: string): Action {
  return {
    title: `Revoke the join token of ${name}`,
    verb: "Revoke",
    initial: {},
    destroys: () => `${name} can no longer join with this token.`,
    steps: () => [
      {
        command: lxc("cluster revoke-token", [name]),
        request: { method: "DELETE", url: path`/1.0/operations/${operation}` },
      },
    ],
  };
}

export function MaintenanceButton({ member }: { member: Member }): JSX.Element | null {
  if (
    !can(caller().server, "can_edit") ||
    member.status === "Offline" ||
    member.roles.includes("witness")
  ) {
    return null;
  }
  return member.status === "Evacuated" ? (
    <ActionButton action={restore(member.server_name)} />
  ) : (
    <ActionButton action={evacuate(member.server_name)} />
  );
}

/** The action has no steps until the plan for its mode is `shown`. */
function evacuate(member: string): Action<{ mode: string; shown?: string }> {
  return {
    title: `Evacuate ${member}`,
    verb: "Evacuate",
    description: `Running instances restart on their new member. ${member} receives no instances until you restore it.`,
    initial: { mode: "" },
    form: ({ values, bind }) => (
      <>
        <Select
          label="Instances"
          blank="As configured in cluster.evacuate"
          options={MODES}
          {...bind("mode")}
        />
        <Plan member={member} mode={values.mode} onShown={bind("shown").onChange} />
      </>
    ),
    steps: ({ mode, shown }) =>
      shown !== mode
        ? []
        : [
            {
              command: lxc("cluster evacuate", [member], { action: mode }),
              request: checked({
                method: "POST",
                url: endpoint("/1.0/cluster/members/{name}/state", member),
                body: { action: "evacuate", mode },
              }),
            },
          ],
  };
}

function restore(member: string): Action {
  return {
    title: `Restore ${member}`,
    verb: "Restore",
    initial: {},
    description: `The evacuated instances return to ${member}. Those that were running restart there.`,
    steps: () => [
      {
        command: lxc("cluster restore", [member]),
        request: checked({
          method: "POST",
          url: endpoint("/1.0/cluster/members/{name}/state", member),
          body: { action: "restore" },
        }),
      },
    ],
  };
}

interface PlanProps {
  member: string;
  mode: string;
  onShown: (mode: string | undefined) => void;
}

function Plan({ member, mode, onShown }: PlanProps): JSX.Element {
  const plan = useQuery<EvacuationStep[]>(
    url(path`/1.0/cluster/members/${member}/evacuation`, { mode }),
    { every: 3600, fresh: true },
  );
  useEffect(() => onShown(plan.data && mode), [plan.data, mode]);

  return (
    <Loaded result={plan}>
      {(steps) => (
        <Table
          label="Evacuation plan"
          rows={steps}
          rowKey={instanceKey}
          pageSize={10}
          empty={<p>{member} has no instances.</p>}
          columns={[
            { title: "Instance", text: qualified },
            {
              title: "Plan",
              cell: (step) => (
                <>
                  {describe(step)}
                  <small>{step.reason}</small>
                </>
              ),
            },
            { title: "Size", cell: ({ size }) => (size ? bytes(size) : "") },
          ]}
        />
      )}
    </Loaded>
  );
}

function describe({ action, target, live }: EvacuationStep): string {
  if (action === "migrate") {
    return `Moves to ${target}${live ? " without a restart" : ""}`;
  }
  return action === "stop" ? "Stops" : "Stays";
}
