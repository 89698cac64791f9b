// The secrets of a backup target, and their replacement.

import type { Action } from "../../actions/action";
import { call, read } from "../../api/client";
import { checked, endpoint } from "../../api/routes";
import type { Target } from "../../api/types";
import { type Flags, lxc } from "../../lib/command";
import { TextField } from "../../ui/fields";
import { WRONG_PASSWORD } from "./password";
import { KeyFields, type Login, WebLogin } from "./place";
import { cleanKey, keyProblem, type RepositoryType, typeOf } from "./repository";

interface Secrets {
  password: string;
  access_key: string;
  secret_key: string;
  ssh_key: string;
}

/** Returns the secrets that a type of repository uses. */
export function secretsOf(type: RepositoryType, login: Login, password: string): Secrets {
  const isWeb = type === "s3" || type === "rest";
  return {
    password,
    access_key: isWeb ? login.user.trim() : "",
    secret_key: isWeb ? login.secret.trim() : "",
    ssh_key: type === "sftp" ? cleanKey(login.key) : "",
  };
}

/** Returns the options with which `lxc` reads the secrets. */
export function secretFiles(secrets: Secrets): Flags {
  return {
    "password-file": secrets.password && "password.txt",
    "access-key-file": secrets.access_key && "access-key.txt",
    "secret-key-file": secrets.secret_key && "secret-key.txt",
    "ssh-key-file": secrets.ssh_key && "backup.key",
  };
}

export function changeLogin({ name, url }: Target): Action<Login & { password: string }> {
  const type = typeOf(url);
  return {
    title: `Change the login of backup target ${name}`,
    verb: "Save",
    description:
      "Empty fields keep their secrets. The new ones are only stored if they open the repository.",
    initial: { user: "", secret: "", key: "", password: "" },
    form: ({ bind }) => (
      <>
        {(type === "s3" || type === "rest") && (
          <div class="grid">
            <WebLogin type={type} user={bind("user")} secret={bind("secret")} />
          </div>
        )}
        {type === "sftp" && <KeyFields {...bind("key")} />}
        <TextField
          label="Password of the repository"
          secret
          autocomplete="new-password"
          hint='The repository must already accept it, after "restic key add".'
          about={WRONG_PASSWORD}
          {...bind("password")}
        />
      </>
    ),
    steps: (values) => {
      const secrets = secretsOf(type, values, values.password.trim());
      const command = lxc("backup target credentials", [name], secretFiles(secrets));
      return Object.values(secrets).some(Boolean) && !keyProblem(values.key)
        ? [{ command, request: () => store(name, secrets) }]
        : [];
    },
  };
}

/** Keeps concurrent changes of the keys. The route has no PATCH. */
async function store(name: string, secrets: Secrets): Promise<void> {
  const url = endpoint("/1.0/backup-targets/{name}", name);
  const { data, etag } = await read<Target>(url);
  const body = { description: data.description, config: data.config, secrets };
  await call(checked({ method: "PUT", url, headers: { "If-Match": etag }, body }));
}
