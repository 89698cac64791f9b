// The editor of every object, as a form and as YAML.

import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { ProtectionPreview } from "../pages/protection/preview";
import { useQuery } from "../state/query";
import { useLeaveGuard } from "../state/route";
import { Button } from "../ui/button";
import { Code } from "../ui/code";
import { Failure } from "../ui/failure";
import { FormErrors } from "../ui/frame";
import { Loaded, Notice } from "../ui/status";
import { type CommandName, type Difference, type Draft, editCommand, pick } from "./document";
import { type Editing, useEditing, type Version } from "./editing";
import type { DraftProps } from "./form";

/** The URLs of the objects that determine the protection of instances. */
const PROTECTING = /^\/1\.0\/(instances|profiles|projects|protection\/policies)\/[^/]+$/;

interface EditorProps {
  url: string;
  /** All fields that a `PUT` replaces. */
  fields: string[];
  command: CommandName;
  readOnly: boolean;
  form: (props: DraftProps) => JSX.Element;
}

export function Editor(props: EditorProps): JSX.Element {
  const result = useQuery<Draft>(props.url, { on: /-(updated|restored|started|stopped)$/ });
  return (
    <Loaded result={result}>
      {(data) => (
        <Workspace
          key={props.url}
          {...props}
          live={{ draft: pick(data, props.fields), etag: result.etag ?? "" }}
        />
      )}
    </Loaded>
  );
}

function Workspace({
  url,
  command,
  readOnly,
  form,
  live,
}: EditorProps & { live: Version }): JSX.Element {
  const editing = useEditing(url, live);
  const { draft, text, change, error } = editing;
  const fields = useRef<HTMLFieldSetElement>(null);
  const [claimed, setClaimed] = useState("");
  useLeaveGuard(editing.isDirty);

  const save = (): void => {
    if (reportInvalid(fields.current)) {
      return;
    }
    setClaimed("");
    editing.save();
  };

  return (
    <>
      <div class="row between">
        <p class="muted">
          {readOnly
            ? "You can view this configuration, but not change it."
            : "Changes take effect when you save them."}
        </p>
        <Button onClick={editing.toggleYaml}>
          {text === undefined ? "Show YAML" : "Show form"}
        </Button>
      </div>
      <fieldset ref={fields} class="stack" disabled={editing.isBusy}>
        {text === undefined ? (
          <FormErrors.Provider value={{ errors: error ? [error] : [], claim: setClaimed }}>
            {form({ draft, change, readOnly })}
          </FormErrors.Provider>
        ) : (
          <textarea
            aria-label="YAML"
            rows={24}
            value={text}
            readOnly={readOnly}
            spellcheck={false}
            onInput={(event) => editing.type(event.currentTarget.value)}
          />
        )}
      </fieldset>
      {(editing.isDirty || error) && (
        <SaveBar
          url={url}
          editing={{ ...editing, save }}
          command={command}
          isErrorAtField={error === claimed}
        />
      )}
    </>
  );
}

/** Points at the first control whose input is unusable, and returns whether one exists. */
function reportInvalid(fields: HTMLFieldSetElement | null): boolean {
  const invalid = [
    ...(fields?.querySelectorAll<HTMLInputElement>("input, select, textarea") ?? []),
  ].find(({ validity }) => validity.badInput || validity.customError);
  invalid?.reportValidity();
  return invalid !== undefined;
}

interface SaveBarProps {
  url: string;
  editing: Editing;
  command: CommandName;
  isErrorAtField: boolean;
}

function SaveBar({ url, editing, command, isErrorAtField }: SaveBarProps): JSX.Element {
  const { conflict, error, isBusy, proposed } = editing;
  return (
    <div class="save-bar card">
      {proposed && PROTECTING.test(url) && <ProtectionPreview {...proposed} url={url} />}
      {error &&
        (isErrorAtField ? (
          <Notice tone="warning">Not saved. Correct the marked value.</Notice>
        ) : (
          <Notice tone="bad">
            <Failure error={error} advice="Correct your changes, or discard them." />
          </Notice>
        ))}
      {conflict && (
        <Notice tone="bad">
          <strong>Not saved, because the object was changed in the meantime.</strong>
          <pre>{conflict.map(describe).join("\n")}</pre>
          Merge to apply your edits to the new version, then review and save. Where both have
          changed a value, yours remains.
        </Notice>
      )}
      <div class="row end">
        <Code text={editCommand(command, editing.text === undefined ? editing.changes : [])} />
        <Button disabled={isBusy} onClick={editing.discard}>
          Discard
        </Button>
        <Button
          look="primary"
          disabled={isBusy}
          onClick={conflict ? editing.combine : editing.save}
        >
          {isBusy ? "Saving…" : conflict ? "Merge" : "Save"}
        </Button>
      </div>
    </div>
  );
}

function describe({ path, value }: Difference): string {
  return `${path.join(" › ")}: ${value === undefined ? "removed" : JSON.stringify(value)}`;
}
