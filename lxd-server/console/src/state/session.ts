// Logging in and out, and the rights of the caller.

import { call, hasStatus, read, rejectedToken, TOKEN_KEY } from "../api/client";
import { connectEvents, events } from "../api/events";
import type { IdentityInfo, Server, Session } from "../api/types";
import { messageOf } from "../lib/format";
import { Store } from "../lib/store";
import { url } from "../lib/url";
import { notify } from "../ui/toasts";

const READ_ONLY_KEY = "lxd.read-only";
/** The reason for a logout, which has to survive the reload. */
const PROBLEM_KEY = "lxd.problem";
const SERVER_ENTITLEMENTS = [
  "viewer",
  "can_edit",
  "can_create_projects",
  "can_create_storage_pools",
  "can_view_permissions",
  "can_view_identities",
  "can_view_groups",
  "can_create_identities",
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

export type SessionState =
  | { phase: "starting" }
  | { phase: "anonymous"; server?: PublicServer; problem: string }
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
  let problem = sessionStorage.getItem(PROBLEM_KEY) ?? "";
  sessionStorage.removeItem(PROBLEM_KEY);
  history.replaceState(null, "", location.pathname + location.search);

  if (fragment.has("error")) {
    problem = `Single sign-on failed: ${fragment.get("error")}`;
  }
  if (secret) {
    await redeem(secret).catch((error: unknown) => {
      problem = `Login failed.  ${messageOf(error)}`;
    });
  }
  await enter(problem);
  if (problem && session.value.phase === "active") {
    notify(
      "warning",
      `${problem.replace(/\.?$/, ".")} You are logged in as ${caller().identity.name}.`,
    );
  }
}

export async function logInWithToken(token: string): Promise<void> {
  if (!/^[\w.-]+$/.test(token)) {
    return enter('This is not a bearer token. Create one with "lxc auth identity token issue".');
  }

  forgetToken();
  localStorage.setItem(TOKEN_KEY, token);
  await enter("The server did not accept the token.");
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

function watchSession(): void {
  addEventListener("hashchange", () => {
    if (location.hash.startsWith("#login=")) {
      location.reload();
    }
  });
  addEventListener("storage", (event) => {
    if (event.key === TOKEN_KEY) {
      location.reload();
    }
  });

  rejectedToken.subscribe((token) => {
    const isActive = session.value.phase === "active" && !isLoggingOut;
    if (isActive && token === localStorage.getItem(TOKEN_KEY)) {
      leave("Your session has expired or was revoked. Log in again.");
    }
  });

  // The server closes the event socket when rights change. The banner reports failed requests.
  events.subscribe((event) => {
    if (event.type === "reset") {
      identify().catch(() => undefined);
    }
  });
}

async function redeem(secret: string): Promise<void> {
  const { data } = await call<Session>({
    method: "POST",
    url: "/1.0/auth/sessions",
    body: { secret },
    anonymous: true,
  });
  localStorage.setItem(READ_ONLY_KEY, String(data.read_only));
  localStorage.setItem(TOKEN_KEY, data.token);
}

/** Shows the console, or else the login page with the problem. */
async function enter(problem: string): Promise<void> {
  try {
    await identify();
    connectEvents();
  } catch (error) {
    if (hasStatus(error, 401)) {
      forgetToken();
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

async function identify(): Promise<void> {
  const [{ data: server }, { data: identity }] = await Promise.all([
    read<Server>(url("/1.0", { "with-access-entitlements": SERVER_ENTITLEMENTS.join() })),
    read<IdentityInfo>("/1.0/auth/identities/current"),
  ]);
  const isAdmin = identity.effective_permissions.some(({ entitlement }) => entitlement === "admin");
  const isReadOnly = localStorage.getItem(READ_ONLY_KEY) === "true";
  session.set({ phase: "active", caller: { server, identity, isAdmin, isReadOnly } });
}

function forgetToken(): void {
  localStorage.removeItem(READ_ONLY_KEY);
  localStorage.removeItem(TOKEN_KEY);
}

/** Reloads the page, which discards all data of the session. */
function leave(problem: string): void {
  forgetToken();
  sessionStorage.setItem(PROBLEM_KEY, problem);
  location.reload();
}
