// The editor of every object, as a form and as YAML.

import type { JSX } from "preact";
import { useQuery } from "../state/query";
import { useLeaveGuard } from "../state/route";
import { Button } from "../ui/button";
import { Code } from "../ui/code";
import { Loaded, Notice } from "../ui/status";
import { type CommandName, type Difference, type Draft, editCommand, pick } from "./document";
import { type Editing, useEditing, type Version } from "./editing";
import type { DraftProps } from "./form";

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
  const { draft, text, change } = editing;
  useLeaveGuard(editing.isDirty);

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
      <fieldset class="stack" disabled={editing.isBusy}>
        {text === undefined ? (
          form({ draft, change, readOnly })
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
      {(editing.isDirty || editing.error) && <SaveBar editing={editing} command={command} />}
    </>
  );
}

function SaveBar({ editing, command }: { editing: Editing; command: CommandName }): JSX.Element {
  const { conflict, error, isBusy } = editing;
  return (
    <div class="save-bar card">
      {error && <Notice tone="bad">{error}</Notice>}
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
