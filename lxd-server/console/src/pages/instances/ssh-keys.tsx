// The SSH keys and the cloud-init data of an existing instance.

import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { modify } from "../../api/modify";
import { checked } from "../../api/routes";
import type { Instance } from "../../api/types";
import type { Config } from "../../editor/document";
import { useInheritance } from "../../editor/inheritance";
import { assignments, lxc } from "../../lib/command";
import { qualified } from "../../lib/format";
import { instanceUrl } from "../../state/instances";
import { can } from "../../state/rights";
import { Card } from "../../ui/layout";
import { Table } from "../../ui/table";
import { defaultUser } from "../launch/catalog";
import {
  below,
  cleanUserData,
  INSTANCE_KEY,
  type KeyChoice,
  keyConfig,
  NO_KEYS,
  saveKeys,
  USER_DATA,
} from "../launch/cloud-init";
import { CloudInitNotice, SshKeysField, UserDataField } from "../launch/cloud-init-fields";
import { abbreviate } from "../launch/public-keys";
import { HIDDEN } from "../settings/keys";

const FORMER_USER_DATA = "user.user-data";
const EFFECT =
  "Changes take effect at the next start. cloud-init then runs again, and by default replaces the SSH host keys of the instance.";

interface AuthorizedKey {
  /** The key in the configuration. */
  key: string;
  user: string;
  line: string;
}

export { SshKeysField };

export function SshKeysCard({ instance }: { instance: Instance }): JSX.Element {
  const mayEdit = can(instance, "can_edit");
  const inherited = useInheritance(instance, { ...instance }).config;
  const keys = authorizedKeys(instance);
  const data = instance.expanded_config?.[userDataKey(instance)];
  const buttons = (
    <>
      <ActionButton label="Add SSH key" action={addKeys(instance)} />
      <ActionButton label="Edit cloud-init data" action={editData(instance)} />
    </>
  );

  return (
    <Card title="SSH keys and cloud-init" actions={mayEdit && buttons}>
      {(keys.length > 0 || data) && <CloudInitNotice image={imageOf(instance)} />}
      <Table
        label="SSH keys"
        rows={keys}
        rowKey={({ key }) => key}
        empty={<p class="muted">No SSH keys. With a key, you can log in without a password.</p>}
        columns={[
          { title: "Account", text: ({ user }) => user },
          { title: "Key", text: ({ line }) => abbreviate(line) },
          mayEdit && {
            title: "Actions",
            kind: "actions",
            cell: (one) => (
              <ActionButton
                look="danger"
                action={removeKey(
                  instance,
                  one,
                  one.key in inherited || !(one.key in instance.config),
                )}
              />
            ),
          },
        ]}
      />
      {data && (
        <details>
          <summary>Show the cloud-init data</summary>
          <pre>{data}</pre>
        </details>
      )}
      {mayEdit && (keys.length > 0 || data) && <small>{EFFECT}</small>}
    </Card>
  );
}

function imageOf({ config }: Instance): Config {
  return below("image.", config);
}

function authorizedKeys({ expanded_config = {} }: Instance): AuthorizedKey[] {
  return Object.entries(below(INSTANCE_KEY, expanded_config))
    .filter(([, value]) => value !== "none")
    .map(([name, value]) => {
      const [, user = "", line = HIDDEN] = /^([^:]*):(.*)$/s.exec(value) ?? [];
      return { key: INSTANCE_KEY + name, user, line: line.trim() };
    });
}

function userDataKey({ expanded_config = {} }: Instance): string {
  return !expanded_config[USER_DATA] && expanded_config[FORMER_USER_DATA]
    ? FORMER_USER_DATA
    : USER_DATA;
}

/** Returns the step that sets keys, or removes those with an empty value. */
function change(instance: Instance, config: Config): Step {
  return {
    command: lxc("config set", [instance.name, ...assignments(config)], {
      project: instance.project,
    }),
    request: checked({ method: "PATCH", url: instanceUrl(instance), body: { config } }),
  };
}

function addKeys(instance: Instance): Action<{ keys: KeyChoice }> {
  const { project } = instance;
  const image = imageOf(instance);

  return {
    title: `Add an SSH key to ${qualified(instance)}`,
    verb: "Add",
    description: EFFECT,
    initial: { keys: NO_KEYS },
    form: ({ bind }) => (
      <>
        <CloudInitNotice image={image} />
        <SshKeysField project={project} image={image} {...bind("keys")} />
      </>
    ),
    steps: ({ keys }) => {
      const config = keyConfig(keys, defaultUser(image));
      return Object.keys(config).length > 0
        ? [change(instance, config), ...saveKeys(project, keys)]
        : [];
    },
  };
}

function removeKey(instance: Instance, { key, user }: AuthorizedKey, isInherited: boolean): Action {
  // Only the value `none` disables the key of a profile.
  const value = isInherited ? "none" : "";
  return {
    title: `Remove an SSH key from ${qualified(instance)}`,
    verb: "Remove",
    description: `This does not revoke a key that the instance has already installed. For that, also delete it from the file .ssh/authorized_keys of the account ${user}. ${EFFECT}`,
    initial: {},
    steps: () => [change(instance, { [key]: value })],
  };
}

function editData(instance: Instance): Action<{ data: string }> {
  const key = userDataKey(instance);
  const present = instance.expanded_config?.[key] ?? "";
  const origin =
    present && !(key in instance.config)
      ? " The present data comes from a profile, which applies while this field is empty."
      : "";
  const save = (data: string): Promise<void> =>
    modify(instanceUrl(instance), (stored: Instance) => {
      if (![present, data].includes(stored.expanded_config?.[key] ?? "")) {
        throw new Error(
          "Not saved, because the data was changed in the meantime. Copy your text, and open this dialog again.",
        );
      }
      return { config: { [key]: data } };
    });

  return {
    title: `Edit the cloud-init data of ${qualified(instance)}`,
    verb: "Save",
    description: EFFECT + origin,
    initial: { data: present },
    form: ({ bind }) => (
      <>
        <CloudInitNotice image={imageOf(instance)} />
        <UserDataField rows={12} {...bind("data")} />
      </>
    ),
    steps: ({ data }) => {
      const clean = cleanUserData(data);
      const step = { ...change(instance, { [key]: clean }), request: () => save(clean) };
      if (clean === cleanUserData(present)) {
        return [];
      }

      // The data often contains passwords, so the command reads it from a file.
      const fromInput = lxc("config set", [instance.name, key, "-"], { project: instance.project });
      return [clean ? { ...step, command: `cat user-data.yaml | ${fromInput}` } : step];
    },
  };
}
