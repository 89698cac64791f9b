// The fields for passwords and one-time codes.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type Binding, TextField } from "../../ui/fields";

export function PasswordField(props: Binding<string> & { label?: string }): JSX.Element {
  return (
    <TextField
      label="Password"
      secret
      required
      autocomplete="current-password"
      about={/^Wrong password/}
      {...props}
    />
  );
}

/** Asks for a password twice, and prevents the submission while the two differ. */
export function NewPasswordFields({ value, onChange }: Binding<string>): JSX.Element {
  const [repeated, setRepeated] = useState("");
  return (
    <>
      <TextField
        label="New password"
        hint="At least 12 characters."
        secret
        required
        autocomplete="new-password"
        about={/^The password must/}
        value={value}
        onChange={onChange}
      />
      <TextField
        label="Repeat new password"
        secret
        required
        autocomplete="new-password"
        error={repeated && repeated !== value ? "The passwords differ." : undefined}
        value={repeated}
        onChange={setRepeated}
      />
    </>
  );
}

export function CodeField(props: Binding<string> & { hint?: string }): JSX.Element {
  return (
    <TextField
      label="Code"
      hint="The six digits that your authenticator app shows, or one of your recovery codes."
      required
      autocomplete="one-time-code"
      about={/\bcodes?\b/}
      {...props}
    />
  );
}

/** Shows password managers the name to which a new password belongs. */
export function AccountName({ name }: { name: string }): JSX.Element {
  return <input hidden readOnly autocomplete="username" value={name} />;
}
