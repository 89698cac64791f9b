// Whether the members can open a backup target now.

import type { JSX } from "preact";
import { ActionButton } from "../../actions/dialog";
import type { Target } from "../../api/types";
import { isClustered, useMembers, useProtection } from "../../state/lists";
import { isCurrent, mapResult, type Result, useQuery } from "../../state/query";
import { canAdminister } from "../../state/rights";
import { Failure } from "../../ui/failure";
import { Badge } from "../../ui/status";
import { checkTarget, targetUrl } from "./actions";
import { changeLogin } from "./login";

/** The result of opening a repository from one member. */
interface Reach {
  member: string;
  error: string;
}

/** Returns a line for each reason why online members cannot open a target. Only administrators can ask. */
export function useFailures(target: string): Result<string[]> {
  const offline = useMembers()
    .data?.filter(({ status }) => status === "Offline")
    .map(({ server_name }) => server_name);
  const result = useQuery<Reach[]>(
    target !== "" && canAdminister() && targetUrl({ target }, "state"),
    { on: /^(backup-target-|offsite-.*-failed)/, every: 120, fresh: true },
  );

  return mapResult(result, (all) => {
    const failed = all.filter(({ member, error }) => error && !offline?.includes(member));
    return [...new Set(failed.map(({ error }) => error))].map((cause) => {
      const members = failed.filter(({ error }) => error === cause).map(({ member }) => member);
      return isClustered() ? `On ${members.join(", ")}: ${cause}` : cause;
    });
  });
}

export function TargetStatus({ target: { name } }: { target: Target }): JSX.Element {
  const result = useFailures(name);
  const recorded = useProtection().data?.find(
    ({ type, target }) => type === "database" && target === name,
  );
  const problems = result.data?.length ? result.data : (recorded?.backup_problems ?? []);

  if (problems.length > 0) {
    return (
      <>
        <Badge tone="bad">Failing</Badge>
        {problems.map((problem) => (
          <Failure
            key={problem}
            error={problem}
            advice="Check the server and the login of the target."
          />
        ))}
      </>
    );
  }
  if (isCurrent(result)) {
    return <Badge tone="good">Reachable</Badge>;
  }

  const isChecking = canAdminister() && !result.data && !result.error;
  return (
    <>
      <Badge tone="neutral">{isChecking ? "Checking…" : "Not checked"}</Badge>
      {Boolean(result.error) && <Failure error={result.error} />}
    </>
  );
}

export function TargetButtons({ item }: { item: Target }): JSX.Element | null {
  return canAdminister() ? (
    <div class="row">
      <ActionButton label="Change login" action={changeLogin(item)} />
      <ActionButton label="Check data" action={checkTarget(item.name)} />
    </div>
  ) : null;
}
