// The card with the caller's recovery codes, which the server only returns once.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { checked } from "../../api/routes";
import type { RecoveryCodes } from "../../api/types";
import { caller } from "../../state/session";
import { Button } from "../../ui/button";
import { Code } from "../../ui/code";
import type { Binding } from "../../ui/fields";
import { Card } from "../../ui/layout";
import { RequestForm } from "../../ui/request-form";
import { Badge, Notice } from "../../ui/status";
import { change } from "./credentials";
import { CodeField, PasswordField } from "./secrets";

/** Without the app, a login takes one code, and switching the one-time codes off another. */
const CODES_NEEDED = 2;

/** Shows new codes until the user has saved them, and otherwise offers to replace the codes. */
export function RecoveryCard({ value: codes, onChange }: Binding<string[]>): JSX.Element {
  const left = caller().identity.recovery_codes ?? 0;
  const badge = <Badge tone={left > CODES_NEEDED ? "good" : "warning"}>{left} left</Badge>;

  return (
    <Card title="Recovery codes" actions={badge}>
      <p>Each recovery code replaces a code from your authenticator app once.</p>
      {codes.length > 0 ? (
        <>
          <Notice tone="warning">
            Save these codes in a safe place, apart from the app. They are not shown again.
          </Notice>
          <Code label="New recovery codes" text={codes.join("\n")} />
          <div class="row">
            <Button look="primary" onClick={() => onChange([])}>
              I have saved them
            </Button>
          </div>
        </>
      ) : (
        <Renewal onRenewed={onChange} />
      )}
    </Card>
  );
}

function Renewal({ onRenewed }: { onRenewed: (codes: string[]) => void }): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  const [password, setPassword] = useState("");
  const [code, setCode] = useState("");
  const send = (): Promise<void> =>
    change<RecoveryCodes>(
      checked({ method: "POST", url: "/1.0/auth/recovery-codes", body: { password, code } }),
      "Recovery codes replaced",
      ({ codes }) => onRenewed(codes),
    );

  return isOpen ? (
    <RequestForm verb="Replace all codes" look="primary" send={send}>
      <CodeField value={code} onChange={setCode} />
      <PasswordField value={password} onChange={setPassword} />
    </RequestForm>
  ) : (
    <div class="row">
      <Button onClick={() => setOpen(true)}>Create new codes</Button>
    </div>
  );
}
