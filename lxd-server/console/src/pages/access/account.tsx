// The page on which the caller changes the password, the one-time codes and the recovery codes.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { checked } from "../../api/routes";
import type { RecoveryCodes } from "../../api/types";
import { date } from "../../lib/format";
import { useStore } from "../../lib/store";
import { caller, session } from "../../state/session";
import { Button } from "../../ui/button";
import { Code } from "../../ui/code";
import { Card, Facts, Page } from "../../ui/layout";
import { RequestForm } from "../../ui/request-form";
import { Badge } from "../../ui/status";
import { change } from "./credentials";
import { QrCode } from "./qr-code";
import { RecoveryCard } from "./recovery-codes";
import { AccountName, CodeField, NewPasswordFields, PasswordField } from "./secrets";

const BASE32 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

export function AccountPage(): JSX.Element {
  useStore(session);
  const { identity, isReadOnly } = caller();
  const { login, name, authentication_method: method } = identity;
  // A new key empties the form.
  const [changes, setChanges] = useState(0);
  const [recovery, setRecovery] = useState<string[]>([]);

  return (
    <Page title="Account">
      <Card>
        <Facts
          facts={{
            Identity: `${method}/${method === "oidc" ? identity.id : name}`,
            Groups: identity.effective_groups.join(", "),
            "Logged in until": date(identity.expires_at),
          }}
        />
        {!login && <p class="muted">This identity logs in without a password.</p>}
      </Card>
      {login && login !== "invited" && !isReadOnly && (
        <div class="grid halves credentials">
          <PasswordCard key={changes} onChanged={() => setChanges(changes + 1)} />
          <div class="stack">
            {login === "totp" && <RecoveryCard value={recovery} onChange={setRecovery} />}
            <CodesCard key={login} isOn={login === "totp"} onSwitched={setRecovery} />
          </div>
        </div>
      )}
    </Page>
  );
}

function PasswordCard({ onChanged }: { onChanged: () => void }): JSX.Element {
  const [password, setPassword] = useState("");
  const [wanted, setWanted] = useState("");
  const send = async (): Promise<void> => {
    const body = { password, new_password: wanted };
    await change(checked({ method: "PUT", url: "/1.0/auth/password", body }), "Password changed");
    onChanged();
  };

  return (
    <Card title="Password">
      <RequestForm verb="Change password" send={send}>
        <AccountName name={caller().identity.name} />
        <PasswordField label="Current password" value={password} onChange={setPassword} />
        <NewPasswordFields value={wanted} onChange={setWanted} />
      </RequestForm>
    </Card>
  );
}

interface CodesCardProps {
  isOn: boolean;
  /** Receives the new recovery codes. */
  onSwitched: (codes: string[]) => void;
}

function CodesCard({ isOn, onSwitched }: CodesCardProps): JSX.Element {
  /** The secret that is being set up. */
  const [secret, setSecret] = useState("");
  const [password, setPassword] = useState("");
  const [code, setCode] = useState("");
  const wanted = isOn ? "off" : "on";
  const send = (): Promise<void> =>
    change<RecoveryCodes>(
      checked({ method: "PUT", url: "/1.0/auth/totp", body: { password, secret, code } }),
      `One-time codes switched ${wanted}`,
      ({ codes }) => onSwitched(codes),
    );

  return (
    <Card
      title="One-time codes"
      actions={<Badge tone={isOn ? "good" : "neutral"}>{isOn ? "On" : "Off"}</Badge>}
    >
      <p>
        {isOn
          ? "Each login needs a code from your authenticator app. If you lose the app, log in with a recovery code, and switch the codes off with another."
          : "With a code from an authenticator app at each login, a stolen password is not enough."}
      </p>
      {secret && <Enrolment secret={secret} />}
      {isOn || secret ? (
        <RequestForm verb={`Switch ${wanted}`} look={isOn ? undefined : "primary"} send={send}>
          <CodeField
            {...(!isOn && { hint: "The six digits that the app shows." })}
            value={code}
            onChange={setCode}
          />
          <PasswordField value={password} onChange={setPassword} />
        </RequestForm>
      ) : (
        <div class="row">
          <Button onClick={() => setSecret(newSecret())}>Set up codes</Button>
        </div>
      )}
    </Card>
  );
}

function Enrolment({ secret }: { secret: string }): JSX.Element {
  // Apps split the label at a colon, which IPv6 addresses contain.
  const label = encodeURIComponent(
    `${caller().identity.name}@${location.hostname.replaceAll(":", "-")}`,
  );
  return (
    <>
      <p>Scan the QR code with the app, or enter the secret there.</p>
      <QrCode text={`otpauth://totp/LXD:${label}?secret=${secret}&issuer=LXD`} />
      <Code label="Secret" text={secret} />
    </>
  );
}

/** Returns 160 random bits in base32. */
function newSecret(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(32));
  return Array.from(bytes, (byte) => BASE32[byte % BASE32.length]).join("");
}
