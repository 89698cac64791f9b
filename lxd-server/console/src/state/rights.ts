// The server decides about every request. These functions only hide actions that it would reject.

import { url } from "../lib/url";
import { caller } from "./session";

type Entitled = object & { access_entitlements?: string[] };

/** Asks the server which of the entitlements the caller has on the objects of a URL. */
export function withRights(address: string, entitlements: string[]): string {
  return caller().isAdmin
    ? address
    : url(address, { "with-access-entitlements": entitlements.join() });
}

/** Returns whether the caller may take an action on an object that was read `withRights`. */
export function can(object: object | undefined, entitlement: string): boolean {
  return !caller().isReadOnly && has(object, entitlement);
}

export function canAdminister(): boolean {
  return caller().isAdmin && !caller().isReadOnly;
}

/** Returns whether the caller may read the doctor, plans and the history. */
export function canObserve(): boolean {
  return has(caller().server, "viewer");
}

export function canViewAccess(): boolean {
  return ["can_view_identities", "can_view_groups"].some((name) => has(caller().server, name));
}

function has(object: Entitled | undefined, entitlement: string): boolean {
  return caller().isAdmin || (object?.access_entitlements?.includes(entitlement) ?? false);
}
