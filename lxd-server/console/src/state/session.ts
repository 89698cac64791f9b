// Logging in and out, and the rights of the caller.

import { call, hasStatus, isSuspended, read, rejectedToken, TOKEN_KEY } from "../api/client";
import { connectEvents, events } from "../api/events";
import { checked } from "../api/routes";
import type { IdentityInfo, Invitation, Server, Session } from "../api/types";
import { messageOf } from "../lib/format";
import { Store } from "../lib/store";
import { url } from "../lib/url";
import { notify } from "../ui/toasts";

const READ_ONLY_KEY = "lxd.read-only";
/** The reason for a logout, which has to survive the reload. */
const PROBLEM_KEY = "lxd.problem";
/** The stored token after its session has expired. A logout removes the key, so that other tabs can distinguish the two. */
const EXPIRED = "";
const CURRENT_IDENTITY = "/1.0/auth/identities/current";
const SERVER_ENTITLEMENTS = [
  "viewer",
  "can_edit",
  "can_create_projects",
  "can_create_storage_pools",
  "can_view_permissions",
  "can_view_identities",
  "can_view_groups",
  "can_create_identities",
  "can_edit_identities",
  "can_create_groups",
  "can_create_identity_provider_groups",
];

/** The fields that clients see before they log in. */
export type PublicServer = Pick<Server, "auth_methods" | "client_certificate">;

export interface Caller {
  server: Server;
  identity: IdentityInfo;
  isAdmin: boolean;
  isReadOnly: boolean;
}

/** The secret of a login link, an invitation with a new password, or a name with its password. */
export type Credentials =
  | { secret: string }
  | { invitation: string; password: string }
  | { name: string; password: string; code: string };

export type SessionState =
  | { phase: "starting" }
  | { phase: "anonymous"; server?: PublicServer; problem: string }
  | { phase: "invited"; invitation: Invitation }
  | { phase: "active"; caller: Caller };

export const session = new Store<SessionState>({ phase: "starting" });

/** Whether the user has logged out, so that the server is expected to reject the token. */
let isLoggingOut = false;

export function caller(): Caller {
  if (session.value.phase !== "active") {
    throw new Error("Not logged in");
  }
  return session.value.caller;
}

export async function startSession(): Promise<void> {
  watchSession();
  const fragment = new URLSearchParams(location.hash.slice(1));
  const secret = fragment.get("login");
  const invitation = fragment.get("invitation");
  let problem = sessionStorage.getItem(PROBLEM_KEY) ?? "";
  sessionStorage.removeItem(PROBLEM_KEY);
  history.replaceState(null, "", location.pathname + location.search);

  if (fragment.has("error")) {
    problem = `Single sign-on failed: ${fragment.get("error")}`;
  }
  if (secret) {
    await open({ secret }).catch((error: unknown) => {
      problem = `Login failed.  ${messageOf(error)}`;
    });
  }
  if (invitation) {
    try {
      return await welcome(invitation);
    } catch (error) {
      problem = messageOf(error);
    }
  }

  await enter(problem);
  if (problem && session.value.phase === "active") {
    notify(
      "warning",
      `${problem.replace(/\.?$/, ".")} You are logged in as ${caller().identity.name}.`,
    );
  }
}

export async function logIn(credentials: Credentials): Promise<void> {
  await proceed(await open(credentials));
}

export async function logInWithToken(token: string): Promise<void> {
  if (!/^[\w.-]+$/.test(token)) {
    throw new Error('This is not a bearer token. Create one with "lxc auth identity token issue".');
  }
  await holderOf(token).catch((error: unknown) => {
    throw new Error(`The server did not accept the token. ${messageOf(error)}`);
  });

  keep(token, false);
  await proceed(token);
}

export async function logOut(): Promise<void> {
  isLoggingOut = true;
  try {
    await call({ method: "DELETE", url: "/1.0/auth/sessions/current" });
    leave("");
  } catch (error) {
    // A pasted token has no session.
    leave(
      hasStatus(error, 400, 401, 404)
        ? ""
        : `This browser is logged out, but the session was not revoked: ${messageOf(error)}`,
    );
  }
}

/** Reads the identity and the rights of the caller. */
export async function identify(): Promise<void> {
  const [{ data: server }, { data: identity }] = await Promise.all([
    read<Server>(url("/1.0", { "with-access-entitlements": SERVER_ENTITLEMENTS.join() })),
    read<IdentityInfo>(CURRENT_IDENTITY),
  ]);
  const isAdmin = identity.effective_permissions.some(({ entitlement }) => entitlement === "admin");
  const isReadOnly = localStorage.getItem(READ_ONLY_KEY) === "true";
  session.set({ phase: "active", caller: { server, identity, isAdmin, isReadOnly } });
}

function watchSession(): void {
  addEventListener("hashchange", () => {
    if (/^#(login|invitation)=/.test(location.hash)) {
      location.reload();
    }
  });
  addEventListener("storage", (event) => {
    if (event.key === TOKEN_KEY) {
      follow(event.newValue);
    }
  });

  rejectedToken.subscribe((token) => {
    const isActive = session.value.phase === "active" && !isLoggingOut;
    if (isActive && token === localStorage.getItem(TOKEN_KEY)) {
      isSuspended.set(true);
      keep(EXPIRED, false);
    }
  });

  // The server closes the event socket when rights change. The banner reports failed requests.
  events.subscribe((event) => {
    if (event.type === "reset") {
      identify().catch(() => undefined);
    }
  });
}

/** Follows a login, a logout or an expiry in another tab. */
function follow(token: string | null): void {
  if (session.value.phase === "invited") {
    return;
  }

  if (token === null || (token !== EXPIRED && session.value.phase !== "active")) {
    location.reload();
  } else if (token !== EXPIRED) {
    proceed(token).catch(() => isSuspended.set(true));
  } else if (session.value.phase === "active") {
    isSuspended.set(true);
  }
}

async function welcome(secret: string): Promise<void> {
  const { data: invitation } = await call<Invitation>(
    checked({
      method: "POST",
      url: "/1.0/auth/invitations/check",
      body: { secret },
      anonymous: true,
    }),
  );
  session.set({ phase: "invited", invitation });
}

/** Opens a session, and returns its token. */
async function open(body: Credentials): Promise<string> {
  const { data } = await call<Session>(
    checked({
      method: "POST",
      url: "/1.0/auth/sessions",
      body,
      anonymous: true,
    }),
  );
  keep(data.token, data.read_only);
  return data.token;
}

/** Continues with a new token. An open page only stays if the token belongs to the same identity. */
async function proceed(token: string): Promise<void> {
  if (session.value.phase !== "active") {
    return enter("");
  }

  const former = caller().identity;
  const { authentication_method, id } = await holderOf(token);
  if (authentication_method !== former.authentication_method || id !== former.id) {
    // The user can cancel the reload of a page with unsaved changes.
    isSuspended.set(true);
    return location.reload();
  }

  isSuspended.set(false);
  connectEvents();
  events.set({ type: "reset" });
}

async function holderOf(token: string): Promise<IdentityInfo> {
  const { data } = await call<IdentityInfo>({
    method: "GET",
    url: CURRENT_IDENTITY,
    headers: { Authorization: `Bearer ${token}` },
    anonymous: true,
  });
  return data;
}

/** Shows the console, or else the login page with the problem. */
async function enter(problem: string): Promise<void> {
  try {
    await identify();
    connectEvents();
  } catch (error) {
    if (hasStatus(error, 401)) {
      keep(EXPIRED, false);
    }

    const reply = await call<PublicServer>({
      method: "GET",
      url: "/1.0?max-stale",
      anonymous: true,
    }).catch(() => undefined);
    const cause = hasStatus(error, 403) ? "" : messageOf(error);
    session.set({ phase: "anonymous", server: reply?.data, problem: `${problem} ${cause}`.trim() });
  }
}

function keep(token: string, isReadOnly: boolean): void {
  localStorage.setItem(READ_ONLY_KEY, String(isReadOnly));
  localStorage.setItem(TOKEN_KEY, token);
}

/** Reloads the page, which discards all data of the session. */
function leave(problem: string): void {
  localStorage.removeItem(READ_ONLY_KEY);
  localStorage.removeItem(TOKEN_KEY);
  sessionStorage.setItem(PROBLEM_KEY, problem);
  location.reload();
}
