// The findings of the doctor: a card for each incident, and one for all others.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Finding } from "../../api/types";
import { count, withoutPrecision } from "../../lib/format";
import { Button } from "../../ui/button";
import { ProblemText } from "../../ui/failure";
import { Icon } from "../../ui/icon";
import { Card } from "../../ui/layout";
import { isIncident, memberOf, toneOf, useDoctor } from "./doctor";
import { Incident } from "./incident";
import { Remedies } from "./remedies";

/** The number of incidents, and of other findings, that are shown at first. */
const SHOWN_MAX = 3;

/** Shows all problems, or those of one member. */
export function Problems({ member }: { member?: string }): JSX.Element {
  const [showsAll, setShowsAll] = useState(false);
  const all = useDoctor().data?.filter((one) => !member || memberOf(one) === member) ?? [];

  const limit = showsAll ? all.length : SHOWN_MAX;
  const incidents = all.filter(isIncident).slice(0, limit);
  const others = all.filter((one) => !isIncident(one)).slice(0, limit);
  const hidden = all.length - incidents.length - others.length;

  return (
    <>
      {incidents.map((finding) => (
        <Incident key={`${finding.code} ${finding.entity_url}`} finding={finding} />
      ))}
      {others.length > 0 && (
        <Card title="Problems" actions={<code class="muted">lxc cluster doctor</code>}>
          <ul class="list">
            {others.map((finding) => (
              <Item key={finding.problem} finding={finding} />
            ))}
          </ul>
        </Card>
      )}
      {hidden > 0 && (
        <div class="row">
          <Button onClick={() => setShowsAll(true)}>Show {count(hidden, "more problem")}</Button>
        </div>
      )}
    </>
  );
}

function Item({ finding }: { finding: Finding }): JSX.Element {
  return (
    <li class={`finding ${toneOf([finding])}`}>
      <Icon name="alert" />
      <div class="stack">
        <ProblemText text={withoutPrecision(finding.problem)} />
        <Remedies finding={finding} />
      </div>
    </li>
  );
}
