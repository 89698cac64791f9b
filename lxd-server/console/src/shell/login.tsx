import type { ComponentChildren, JSX } from "preact";
import { TOKEN_KEY } from "../api/client";
import { lxc } from "../lib/command";
import { caller, logOut, type PublicServer } from "../state/session";
import { Button } from "../ui/button";
import { Code } from "../ui/code";
import { Failure } from "../ui/failure";
import { Card } from "../ui/layout";
import { Notice } from "../ui/status";
import { PasswordLogin, TokenLogin } from "./login-forms";
import { Relogin } from "./relogin";
import { Brand } from "./sidebar";

export function Login({
  server,
  problem,
}: {
  server?: PublicServer;
  problem: string;
}): JSX.Element {
  return (
    <Entrance title="Log in">
      {problem && (
        <Notice tone="bad">
          <Failure error={problem} advice="Try again, or ask an administrator." />
        </Notice>
      )}
      {!server && <Button onClick={() => location.reload()}>Try again</Button>}
      {server?.auth_methods.includes("oidc") && (
        <a class="button primary" href="/oidc/login">
          Log in with single sign-on
        </a>
      )}
      <PasswordLogin />
      <p class="muted">
        Without a password, run this command on a server or a trusted client, and open the link that
        it prints. To replace a forgotten password, ask an administrator.
      </p>
      <Code text="lxc webui" />
      <TokenLogin />
      <details open={server?.client_certificate === true}>
        <summary>Use a browser certificate</summary>
        <div class="stack">
          <p>
            {server?.client_certificate
              ? "Your browser has presented a certificate that the server does not trust."
              : "Your browser has presented no certificate. Import one, and restart the browser."}{" "}
            Once an administrator has added it, you are logged in automatically.
          </p>
          <Code text="lxc config trust add browser.crt" />
        </div>
      </details>
    </Entrance>
  );
}

export function NoRights(): JSX.Element {
  const { authentication_method: method, id, name } = caller().identity;
  const identity = `${method}/${method === "oidc" ? id : name}`;

  return (
    <Entrance title="You have no permissions yet">
      <p>
        You are logged in as <strong>{identity}</strong>. Ask an administrator to add you to a group
        that has permissions.
      </p>
      <Code text={lxc("auth identity group add", [identity, "GROUP"])} />
      <div class="row">
        <Button look="primary" onClick={() => location.reload()}>
          Check again
        </Button>
        {localStorage.getItem(TOKEN_KEY) && <Button onClick={logOut}>Log out</Button>}
      </div>
      <Relogin />
    </Entrance>
  );
}

export function Entrance({
  title,
  children,
}: {
  title: string;
  children: ComponentChildren;
}): JSX.Element {
  return (
    <main class="entrance">
      <Card>
        <Brand />
        <h1>{title}</h1>
        {children}
      </Card>
    </main>
  );
}
