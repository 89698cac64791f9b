import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked, endpoint } from "../../api/routes";
import type { Identity, IdentityBearerToken, LoginLink } from "../../api/types";
import { lxc } from "../../lib/command";
import { date } from "../../lib/format";
import { encodeToken } from "../../lib/token";
import { path } from "../../lib/url";
import { useList } from "../../state/lists";
import { mapResult } from "../../state/query";
import { can, canAdminister } from "../../state/rights";
import { caller } from "../../state/session";
import { Code } from "../../ui/code";
import { type Option, Select, TextField } from "../../ui/fields";
import { GroupsPicker } from "../../ui/pickers";
import type { Kind } from "../resources/kind";
import { ACCESS_TABS } from "../tabs";
import { MembershipForm } from "./groups";
import { canInvite, invite, reset } from "./invitations";

const METHODS: Option[] = [
  { value: "bearer", label: "Bearer token" },
  { value: "tls", label: "Client certificate" },
];
const EXPIRY_HINT = "Such as 12H, 90d or 1y.";

export const identities: Kind<Identity> = {
  section: "identities",
  title: "Identities",
  noun: "identity",
  icon: "person",
  tabs: ACCESS_TABS,
  summary: "People and programs receive permissions through their groups.",
  advice:
    "Invite colleagues, and create identities with a token or a certificate for programs. Users of single sign-on appear after their first login.",
  useList: () =>
    mapResult(
      useList<Identity>("/1.0/auth/identities", /^(identity|certificate|auth-group)-/),
      (all) => all.filter(({ type }) => type !== "Server certificate"),
    ),
  name: nameOf,
  id: (identity) => [identity.authentication_method, identity.id],
  url: (identity) => path`/1.0/auth/identities/${identity.authentication_method}/${identity.id}`,
  command: (identity) => ({ noun: "auth identity", operands: [nameOf(identity)] }),
  columns: [
    { title: "Type", text: typeOf, kind: "detail" },
    { title: "Groups", text: ({ groups }) => groups.join(", ") },
    { title: "Expires", cell: (identity) => date(identity.expires_at), kind: "detail" },
  ],
  Details: Credentials,
  fields: ["groups"],
  form: (props, { type }) =>
    type.includes("restricted") ? (
      <p>
        The rights of this certificate come from the trust list. Change them with{" "}
        <code>lxc config trust edit</code>.
      </p>
    ) : (
      <MembershipForm {...props} />
    ),
  loss: "Its tokens and sessions stop working at once.",
  createEntitlement: "can_create_identities",
  Create: () => (
    <>
      <ActionButton label="Create identity" action={create} />
      {canInvite() && <ActionButton look="primary" label="Invite colleague" action={invite} />}
    </>
  ),
};

function nameOf({ authentication_method: method, name, id }: Identity): string {
  return `${method}/${method === "oidc" ? id : name || id}`;
}

function typeOf({ type, login, expires_at }: Identity): string {
  switch (login) {
    case "invited":
      return Date.parse(expires_at ?? "") > Date.now() ? "Invited" : "Invitation expired";
    case "password":
      return "Password";
    case "totp":
      return "Password and one-time code";
    default:
      return type;
  }
}

function Credentials({ item }: { item: Identity }): JSX.Element {
  const isEditable = item.authentication_method === "bearer" && can(item, "can_edit");
  return (
    <div class="row">
      {canAdminister() && !/pending|Metrics/.test(item.type) && (
        <ActionButton action={loginLink(item)} />
      )}
      {isEditable && item.login && item.id !== caller().identity.id && (
        <ActionButton look="danger" action={reset(item.name)} />
      )}
      {isEditable && !item.login && (
        <>
          <ActionButton action={issue(item.name)} />
          <ActionButton look="danger" action={revoke(item.name)} />
        </>
      )}
    </div>
  );
}

const create: Action<
  { name: string; method: string; groups: string[]; expiry: string },
  IdentityBearerToken | object
> = {
  title: "Create an identity",
  verb: "Create",
  initial: { name: "", method: "bearer", groups: [], expiry: "90d" },
  form: ({ values, bind }) => (
    <>
      <div class="grid">
        <TextField label="Name" required {...bind("name")} />
        <Select label="Logs in with" options={METHODS} {...bind("method")} />
      </div>
      {values.method === "bearer" && (
        <TextField label="Valid for" hint={EXPIRY_HINT} required {...bind("expiry")} />
      )}
      <GroupsPicker {...bind("groups")} />
    </>
  ),
  steps: ({ name, method, groups, expiry }) => [
    {
      command: lxc("auth identity create", [`${method}/${name}`], { group: groups }),
      request:
        method === "tls"
          ? checked({
              method: "POST",
              url: "/1.0/auth/identities/tls",
              body: { name, groups, token: true },
            })
          : checked({
              method: "POST",
              url: "/1.0/auth/identities/bearer",
              body: { name, groups, type: "Client token bearer" },
            }),
    },
    ...(method === "bearer" ? [issueStep(name, expiry)] : []),
  ],
  result: (result) =>
    "token" in result ? (
      showToken(result)
    ) : (
      <>
        <p>
          On the client, run <code>lxc remote add NAME TOKEN</code> with this token. It works once.
        </p>
        <Code label="Trust token" text={encodeToken(result)} />
      </>
    ),
};

function issue(name: string): Action<{ expiry: string }, IdentityBearerToken> {
  return {
    title: `Issue a token for bearer/${name}`,
    verb: "Issue token",
    initial: { expiry: "90d" },
    form: ({ bind }) => (
      <TextField label="Valid for" hint={EXPIRY_HINT} required {...bind("expiry")} />
    ),
    destroys: () => `The present token of bearer/${name} stops working.`,
    steps: ({ expiry }) => [issueStep(name, expiry)],
    result: showToken,
  };
}

function issueStep(name: string, expiry: string): Step {
  return {
    command: lxc("auth identity token issue", [`bearer/${name}`], { expiry }),
    request: checked({
      method: "POST",
      url: endpoint("/1.0/auth/identities/{method}/{name}/token", "bearer", name),
      body: { expiry },
    }),
  };
}

function showToken({ token }: IdentityBearerToken): JSX.Element {
  return (
    <>
      <p>Copy the token now. It cannot be shown again.</p>
      <Code label="Bearer token" text={token} />
    </>
  );
}

function revoke(name: string): Action {
  return {
    title: `Revoke the token of bearer/${name}`,
    verb: "Revoke token",
    initial: {},
    destroys: () => `The token of bearer/${name} stops working.`,
    steps: () => [
      {
        command: lxc("auth identity token revoke", [`bearer/${name}`]),
        request: { method: "DELETE", url: path`/1.0/auth/identities/bearer/${name}/token` },
      },
    ],
  };
}

function loginLink(item: Identity): Action<object, LoginLink> {
  const identity = nameOf(item);
  return {
    title: `Create a login link for ${identity}`,
    verb: "Create login link",
    initial: {},
    description:
      "The link opens this console with the permissions of the identity. Its session ends when yours does.",
    steps: () => [
      {
        command: lxc("webui", [], { identity }),
        request: checked({ method: "POST", url: "/1.0/auth/login-links", body: { identity } }),
      },
    ],
    result: ({ secret, expires_at }) => (
      <>
        <p>The link works once, until {date(expires_at)}.</p>
        <Code label="Login link" text={`${location.origin}/ui/#login=${secret}`} />
      </>
    ),
  };
}
