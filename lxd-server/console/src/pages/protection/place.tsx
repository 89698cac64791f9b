// The fields for the location of a backup repository, and for the login there.

import type { JSX } from "preact";
import type { Form } from "../../actions/action";
import {
  type Binding,
  FileField,
  NumberField,
  type Option,
  Select,
  TextArea,
  TextField,
} from "../../ui/fields";
import { keyProblem, type Place, type RepositoryType, serverProblem } from "./repository";

const TYPES: Option[] = [
  { value: "sftp", label: "SFTP server" },
  { value: "s3", label: "S3 bucket" },
  { value: "rest", label: "REST server of restic" },
  { value: "directory", label: "Shared directory" },
];
/** The part of a chosen file that is read. No key is longer. */
const KEY_BYTES_MAX = 64 * 1024;
const REJECTED = /\b40[13]\b|Unauthorized|Forbidden|Access ?Denied|signature|access key/i;

export interface Login {
  user: string;
  /** The secret key of S3, or the password of the user of REST. */
  secret: string;
  key: string;
}

export interface PlaceValues extends Place, Login {
  region: string;
  ca: string;
}

export function PlaceFields(form: Form<PlaceValues>): JSX.Element {
  const { value: type, onChange } = form.bind("type");
  return (
    <>
      <Select
        label="Type"
        options={TYPES}
        value={type}
        onChange={(chosen) => onChange(chosen as RepositoryType)}
      />
      {type === "sftp" && <Sftp {...form} />}
      {(type === "s3" || type === "rest") && <Web {...form} />}
      {type === "directory" && (
        <TextField
          label="Folder"
          required
          placeholder="/mnt/backups"
          hint="All members must see the same files there, as on an NFS mount."
          {...form.bind("folder")}
        />
      )}
    </>
  );
}

function Sftp({ values, bind }: Form<PlaceValues>): JSX.Element {
  return (
    <>
      <div class="grid">
        <TextField
          label="Server"
          required
          placeholder="backup.example.com"
          error={serverProblem(values)}
          {...bind("server")}
        />
        <NumberField label="Port" placeholder="22" min={1} max={65535} {...bind("port")} />
        <TextField label="User" required {...bind("user")} />
        <TextField label="Folder" required placeholder="/srv/backups" {...bind("folder")} />
      </div>
      <KeyFields empty="If empty, each member uses the keys of root." {...bind("key")} />
    </>
  );
}

export function KeyFields({
  empty = "",
  ...key
}: Binding<string> & { empty?: string }): JSX.Element {
  const load = async (file: File | undefined): Promise<void> =>
    key.onChange((await file?.slice(0, KEY_BYTES_MAX).text()) ?? "");

  return (
    <>
      <TextArea
        label="Private SSH key"
        rows={3}
        placeholder="-----BEGIN OPENSSH PRIVATE KEY-----"
        hint={`A key without a passphrase that the server accepts for this user. ${empty}`}
        error={keyProblem(key.value)}
        about={/SSH key|publickey|passphrase/i}
        {...key}
      />
      <FileField label="Or read the key from a file" value={undefined} onChange={load} />
    </>
  );
}

function Web({ values, bind }: Form<PlaceValues>): JSX.Element {
  const isS3 = values.type === "s3";
  return (
    <>
      <div class="grid">
        <TextField
          label="Server"
          required
          placeholder={isS3 ? "https://s3.example.com" : "https://backup.example.com:8000"}
          error={serverProblem(values)}
          about={/connection refused|no such host|no route to host/}
          {...bind("server")}
        />
        <TextField label={isS3 ? "Bucket" : "Folder"} required={isS3} {...bind("folder")} />
        <WebLogin type={values.type} required={isS3} user={bind("user")} secret={bind("secret")} />
      </div>
      <details>
        <summary>More options of the server</summary>
        <div class="stack">
          {isS3 && <TextField label="Region" placeholder="Automatic" {...bind("region")} />}
          <TextArea
            label="CA certificate"
            hint="Only for a server with a private CA, in the PEM format."
            rows={2}
            about={/unknown authority|tls\.ca/}
            {...bind("ca")}
          />
        </div>
      </details>
    </>
  );
}

interface WebLoginProps {
  type: RepositoryType;
  required?: boolean;
  user: Binding<string>;
  secret: Binding<string>;
}

export function WebLogin({ type, required, user, secret }: WebLoginProps): JSX.Element {
  const isS3 = type === "s3";
  return (
    <>
      <TextField label={isS3 ? "Access key" : "User"} required={required} {...user} />
      <TextField
        label={isS3 ? "Secret key" : "Password of the user"}
        required={required}
        secret
        autocomplete="new-password"
        about={REJECTED}
        {...secret}
      />
    </>
  );
}
