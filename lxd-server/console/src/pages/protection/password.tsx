// The password of a backup repository, and its recovery sheet.

import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import type { Form } from "../../actions/action";
import { Button } from "../../ui/button";
import { Code } from "../../ui/code";
import { Checkbox, type Option, Select, TextField } from "../../ui/fields";
import { recoverySheet, type Sheet } from "./repository";

const SOURCES: Option[] = [
  { value: "generated", label: "Generate a password, for a new repository" },
  { value: "own", label: "Enter a password, or that of an existing repository" },
];
export const WRONG_PASSWORD = /Wrong password for the repository/;

export interface PasswordValues {
  source: string;
  generated: string;
  typed: string;
  repeated: string;
  /** The password that the user has confirmed to have stored. */
  stored: string;
}

/** Returns the password, or an empty text until both entries agree. */
export function passwordOf({ source, generated, typed, repeated }: PasswordValues): string {
  if (source === "generated") {
    return generated;
  }
  return typed.trim() === repeated.trim() ? typed.trim() : "";
}

export function PasswordFields({
  values,
  bind,
  sheet,
}: Form<PasswordValues> & { sheet: Sheet }): JSX.Element {
  const { password } = sheet;
  const isGenerated = values.source === "generated";

  return (
    <>
      <Select
        label="Encryption"
        options={SOURCES}
        about={isGenerated ? WRONG_PASSWORD : undefined}
        {...bind("source")}
      />
      {isGenerated ? (
        <Code label="Generated password" text={password} />
      ) : (
        <div class="grid">
          <TextField label="Password" required secret about={WRONG_PASSWORD} {...bind("typed")} />
          <TextField
            label="Repeat the password"
            required
            secret
            error={values.repeated && !password ? "The passwords differ." : undefined}
            {...bind("repeated")}
          />
        </div>
      )}
      {password && (
        <>
          <SheetButtons sheet={sheet} />
          <Checkbox
            label="I have stored the password outside the cluster"
            hint="The cluster never shows it again. Without it, no backup can be restored after the loss of the cluster."
            value={values.stored === password}
            onChange={(isOn) => bind("stored").onChange(isOn ? password : "")}
          />
        </>
      )}
    </>
  );
}

export function SheetButtons({ sheet }: { sheet: Sheet }): JSX.Element {
  // The style sheet for printers shows only this child of the body.
  const paper = useRef(document.createElement("pre")).current;
  useEffect(() => () => paper.remove(), []);

  const print = (): void => {
    paper.className = "paper";
    paper.textContent = recoverySheet(sheet);
    document.body.append(paper);
    window.print();
  };

  const download = (): void => {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([recoverySheet(sheet)], { type: "text/plain" }));
    link.download = `recovery-${sheet.name || "sheet"}.txt`;
    link.click();
    URL.revokeObjectURL(link.href);
  };

  return (
    <div class="row">
      <Button onClick={download}>Download recovery sheet</Button>
      <Button onClick={print}>Print recovery sheet</Button>
    </div>
  );
}
