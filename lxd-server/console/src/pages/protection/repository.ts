// The location and the secrets of a backup repository, from the values of a form.

import { lxc } from "../../lib/command";

export type RepositoryType = "sftp" | "s3" | "rest" | "directory";

export interface Place {
  type: RepositoryType;
  server: string;
  port: string;
  /** The user of SFTP or REST, or the access key of S3. */
  user: string;
  /** The folder, or the bucket of S3. */
  folder: string;
}

export interface Sheet {
  name: string;
  location: string;
  password: string;
}

/** The characters of generated passwords, without those that look alike on paper. */
const ALPHABET = "23456789abcdefghijkmnpqrstuvwxyz";

/** Returns the location in the notation of restic. */
export function locationOf({ type, ...typed }: Place): string {
  const server = typed.server.trim().replace(/\/+$/, "");
  const folder = typed.folder.trim();
  if (type === "directory") {
    return folder;
  }

  if (type === "sftp") {
    const host = /^[\da-f]*:[\da-f]*:[\da-f:]*$/i.test(server) ? `[${server}]` : server;
    const login = `${typed.user.trim()}@${host}`;
    return typed.port || host.startsWith("[")
      ? `sftp://${login}:${typed.port || 22}/${folder}`
      : `sftp:${login}:${folder}`;
  }

  const base = /^https?:\/\//.test(server) ? server : `https://${server}`;
  return `${type}:${base}/${folder.replace(/^\/+/, "")}`;
}

export function typeOf(location: string): RepositoryType {
  return (/^(sftp|s3|rest):/.exec(location)?.[1] ?? "directory") as RepositoryType;
}

/** Returns the reason why a text is not the address of a server. */
export function serverProblem({ type, server }: Place): string | undefined {
  if (type === "directory") {
    return undefined;
  }
  if (server.includes("@")) {
    return "Enter only the server. The user and the secrets have their own fields.";
  }
  return type === "sftp" && /\/|^[^:]*:\d*$/.test(server.trim())
    ? "Enter only the name or the IP address. The port and the folder have their own fields."
    : undefined;
}

/** Returns a pasted key as ssh needs it, which rejects CRLF and a missing last line end. */
export function cleanKey(key: string): string {
  const lines = key.split("\n").map((line) => line.trim());
  const text = lines.join("\n").trim();
  return text && `${text}\n`;
}

export function keyProblem(key: string): string | undefined {
  const text = cleanKey(key);
  if (/^(ssh|ecdsa)-/.test(text)) {
    return "This is the public key, which belongs on the server. Use the file without .pub here.";
  }
  return text === "" || /^-----BEGIN .*PRIVATE KEY-----\n.*-----END /s.test(text)
    ? undefined
    : "Paste the whole private key, from the line with BEGIN to the line with END.";
}

/** Returns a password of 150 bits, in groups that are easy to copy from paper. */
export function generatePassword(): string {
  const group = (): string =>
    [...crypto.getRandomValues(new Uint8Array(5))]
      .map((byte) => ALPHABET[byte % ALPHABET.length])
      .join("");
  return Array.from({ length: 6 }, group).join("-");
}

export function recoverySheet({ name, location, password }: Sheet): string {
  return `RECOVERY SHEET FOR LXD BACKUPS

Target:    ${name}
Location:  ${location}
Password:  ${password}
Date:      ${new Date().toISOString().slice(0, 10)}

Keep this sheet outside the cluster. Without the password, no backup can be
restored. Everybody who has it and reaches the location can read the backups.
The SSH key or other login for the server is not on this sheet. Keep it too.

After the loss of the cluster, set up a new one and run these commands. The
first one asks for the password. For SFTP, add --ssh-key-file FILE. For a REST
server with a login, add --access-key-file FILE with the user, and
--secret-key-file FILE with its password.

${lxc("backup target add", [name, location])}
${lxc("backup restore", [name], { all: true })}
`;
}
