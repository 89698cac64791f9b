// The configuration that gives SSH keys and data to cloud-init, and the saved keys of projects.

import type { Step } from "../../actions/action";
import { checked, endpoint } from "../../api/routes";
import type { Config } from "../../editor/document";
import { assignments, lxc } from "../../lib/command";
import { type NamedKeys, parseKeys } from "./public-keys";

export const SAVED_KEY = "user.ssh-key.";
export const INSTANCE_KEY = "cloud-init.ssh-keys.";
export const USER_DATA = "cloud-init.user-data";

export interface KeyChoice {
  /** The chosen ones among the saved keys. */
  saved: NamedKeys;
  pasted: string;
  /** Whether to save the pasted keys in the project. */
  save: boolean;
  /** The account in the guest, or nothing for the default one. */
  user: string;
}

export const NO_KEYS: KeyChoice = { saved: {}, pasted: "", save: false, user: "" };

/** Returns the values whose keys have a prefix, by the rest of their keys. */
export function below(prefix: string, config: Config): Config {
  const entries = Object.entries(config).filter(([key]) => key.startsWith(prefix));
  return Object.fromEntries(entries.map(([key, value]) => [key.slice(prefix.length), value]));
}

/** Returns the keys of an instance that authorize the chosen SSH keys. */
export function keyConfig({ saved, pasted, user }: KeyChoice, defaultUser: string): Config {
  const account = user.trim() || defaultUser;

  // A saved value can be a whole file, but the server takes one line for each key.
  const { keys } = parseKeys(pasted);
  const all = Object.values(saved).reduce(
    (sum, text) => Object.assign(sum, parseKeys(text).keys),
    keys,
  );
  return Object.fromEntries(
    Object.entries(all).map(([name, line]) => [
      `${INSTANCE_KEY}${account}-${name}`,
      `${account}:${line}`,
    ]),
  );
}

/** Returns the step that saves the pasted keys in a project, if the user wants that. */
export function saveKeys(project: string, { pasted, save }: KeyChoice): Step[] {
  const entries = Object.entries(parseKeys(pasted).keys);
  const config = Object.fromEntries(entries.map(([name, line]) => [SAVED_KEY + name, line]));
  if (!save || entries.length === 0) {
    return [];
  }

  return [
    {
      command: lxc("project set", [project, ...assignments(config)]),
      request: checked({
        method: "PATCH",
        url: endpoint("/1.0/projects/{name}", project),
        body: { config },
      }),
    },
  ];
}

/** Removes what editors add. cloud-init ignores data whose first line does not name its format. */
export function cleanUserData(text: string): string {
  const clean = text.replace(/\r\n?/g, "\n").trim();
  return clean && `${clean}\n`;
}

export function userDataProblem(text: string): string | undefined {
  return /^($|#cloud-|#!|#include|## template:|#part-handler|content-type:|mime-version:)/i.test(
    text.trim(),
  )
    ? undefined
    : "The first line must be #cloud-config, or #!/bin/sh for a script. Otherwise, cloud-init ignores the data.";
}
