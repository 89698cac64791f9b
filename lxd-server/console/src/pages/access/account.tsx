// The page on which the caller changes the password and the one-time codes.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type ApiRequest, call } from "../../api/client";
import { checked } from "../../api/routes";
import { date } from "../../lib/format";
import { useStore } from "../../lib/store";
import { caller, identify, session } from "../../state/session";
import { Button } from "../../ui/button";
import { Code } from "../../ui/code";
import { Card, Facts, Page } from "../../ui/layout";
import { RequestForm } from "../../ui/request-form";
import { Badge } from "../../ui/status";
import { notify } from "../../ui/toasts";
import { QrCode } from "./qr-code";
import { AccountName, CodeField, NewPasswordFields, PasswordField } from "./secrets";

const BASE32 = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

export function AccountPage(): JSX.Element {
  useStore(session);
  const { identity, isReadOnly } = caller();
  const { login, name, authentication_method: method } = identity;
  // A new key empties the form.
  const [changes, setChanges] = useState(0);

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
          <CodesCard key={login} isOn={login === "totp"} />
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

function CodesCard({ isOn }: { isOn: boolean }): JSX.Element {
  /** The secret that is being set up. */
  const [secret, setSecret] = useState("");
  const [password, setPassword] = useState("");
  const [code, setCode] = useState("");
  const wanted = isOn ? "off" : "on";
  const send = (): Promise<void> =>
    change(
      checked({ method: "PUT", url: "/1.0/auth/totp", body: { password, secret, code } }),
      `One-time codes switched ${wanted}`,
    );

  return (
    <Card
      title="One-time codes"
      actions={<Badge tone={isOn ? "good" : "neutral"}>{isOn ? "On" : "Off"}</Badge>}
    >
      <p>
        {isOn
          ? "Each login needs a code from your authenticator app. If you lose the app, ask an administrator to reset your password."
          : "With a code from an authenticator app at each login, a stolen password is not enough."}
      </p>
      {secret && <Enrolment secret={secret} />}
      {isOn || secret ? (
        <RequestForm verb={`Switch ${wanted}`} look={isOn ? undefined : "primary"} send={send}>
          <CodeField value={code} onChange={setCode} />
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

async function change(request: ApiRequest, done: string): Promise<void> {
  await call(request);
  notify("good", `${done}. Your other sessions have ended.`);
  await identify();
}

/** Returns 160 random bits in base32. */
function newSecret(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(32));
  return Array.from(bytes, (byte) => BASE32[byte % BASE32.length]).join("");
}
