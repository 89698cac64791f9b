import type { JSX } from "preact";
import type { Member } from "../../api/types";
import { Editor } from "../../editor/editor";
import { StandardForm } from "../../editor/form";
import { withoutPrecision } from "../../lib/format";
import { path, url } from "../../lib/url";
import { isClustered, useMembers } from "../../state/lists";
import { can, canObserve } from "../../state/rights";
import { caller } from "../../state/session";
import { TextField } from "../../ui/fields";
import { Card, Facts, NotFound, Page } from "../../ui/layout";
import { Loaded } from "../../ui/status";
import { Problems } from "../overview/problems";
import { Graphs } from "../usage/graphs";
import { MaintenanceButton } from "./actions";
import { Capacity } from "./capacity";
import { FailurePlan } from "./failure";
import { roleOf } from "./quorum";
import { RemoveButton } from "./remove";
import { MemberStatus } from "./status";

export function MemberPage({ name, tab }: { name: string; tab: string }): JSX.Element {
  const result = useMembers();
  const member = result.data?.find((one) => one.server_name === name);
  const href = path`/ui/cluster/${name}`;
  if (!member) {
    return isClustered() ? <Loaded result={result}>{() => <NotFound />}</Loaded> : <NotFound />;
  }

  return (
    <Page
      title={name}
      summary={member.description}
      parent={{ label: "Cluster", href: "/ui/cluster" }}
      status={<MemberStatus member={member} />}
      actions={
        <>
          <MaintenanceButton member={member} />
          <RemoveButton member={member} />
        </>
      }
      tabs={[
        { label: "Summary", href },
        { label: "Configuration", href: `${href}/configuration` },
      ]}
    >
      {tab === "configuration" ? <Configuration name={name} /> : <Summary member={member} />}
    </Page>
  );
}

function Summary({ member }: { member: Member }): JSX.Element {
  const name = member.server_name;
  return (
    <>
      {canObserve() && <Problems member={name} />}
      <div class="grid halves">
        <Card
          title="Details"
          actions={<a href={url("/ui/instances", { member: name })}>Show instances</a>}
        >
          <Facts
            facts={{
              Address: member.url.replace("https://", ""),
              Role: roleOf(member),
              Architecture: member.architecture,
              "Failure domain": member.failure_domain,
              Groups: member.groups.join(", "),
              Message: withoutPrecision(member.message),
            }}
          />
        </Card>
        <Card title="Capacity">
          <Capacity member={member} />
        </Card>
      </div>
      <Graphs url={path`/1.0/cluster/members/${name}/usage`} />
      {member.status !== "Offline" && <FailurePlan member={member} />}
    </>
  );
}

function Configuration({ name }: { name: string }): JSX.Element {
  return (
    <Editor
      url={path`/1.0/cluster/members/${name}`}
      fields={["description", "failure_domain", "groups", "roles", "config"]}
      command={{ noun: "cluster", operands: [name] }}
      readOnly={!can(caller().server, "can_edit")}
      form={(props) => (
        <StandardForm {...props} table={{ object: "cluster" }}>
          <TextField
            label="Failure domain"
            value={props.draft.failure_domain ?? ""}
            onChange={(failure_domain) => props.change({ failure_domain })}
          />
        </StandardForm>
      )}
    />
  );
}
