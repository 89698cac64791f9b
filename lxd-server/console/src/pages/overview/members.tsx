import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Member } from "../../api/types";
import { count } from "../../lib/format";
import { path } from "../../lib/url";
import { useInstances } from "../../state/instances";
import { useMembers } from "../../state/lists";
import { Card } from "../../ui/layout";
import { Loaded, Status } from "../../ui/status";
import { Capacity } from "../cluster/capacity";
import { FailurePlan } from "../cluster/failure";
import { roleOf } from "../cluster/quorum";

export function Members(): JSX.Element {
  const result = useMembers();
  const instances = useInstances().data;
  const [chosen, setChosen] = useState("");
  const selected = result.data?.find((member) => member.server_name === chosen);

  // On a phone, the plan begins below all members.
  const plan = useRef<HTMLDivElement>(null);
  useEffect(() => {
    plan.current?.scrollIntoView({ block: "nearest" });
  }, [chosen]);

  const item = (member: Member): JSX.Element => {
    const name = member.server_name;
    const own = instances?.filter(({ location }) => location === name);
    return (
      <li key={name} class="member stack">
        <div>
          <div class="row between">
            <button
              type="button"
              aria-pressed={name === chosen}
              onClick={() => setChosen(name === chosen ? "" : name)}
            >
              <strong>{name}</strong>
            </button>
            <Status status={member.status} />
          </div>
          <small>
            {roleOf(member)}
            {own && ` · ${count(own.length, "instance")}`}
          </small>
        </div>
        <Capacity member={member} />
      </li>
    );
  };

  return (
    <>
      <Card
        title="Members"
        actions={<small>Select a member to see what would happen if it failed.</small>}
      >
        <Loaded result={result}>{(members) => <ul class="grid">{members.map(item)}</ul>}</Loaded>
      </Card>
      {selected && (
        <div ref={plan}>
          <FailurePlan
            member={selected}
            actions={<a href={path`/ui/cluster/${chosen}`}>Open {chosen}</a>}
          />
        </div>
      )}
    </>
  );
}
