// The state of an editor. An edit keeps the version with which it has begun.

import { useState } from "preact/hooks";
import { passesChecks } from "../actions/checks";
import { hasStatus, read } from "../api/client";
import { events } from "../api/events";
import { perform } from "../api/operations";
import { unchecked } from "../api/routes";
import { messageOf } from "../lib/format";
import { reload } from "../state/query";
import { notify } from "../ui/toasts";
import { type Difference, type Draft, differences, merge, pick } from "./document";

export interface Version {
  draft: Draft;
  etag: string;
}

interface Edit {
  base: Version;
  draft: Draft;
  /** The YAML as typed, which takes precedence over the draft. */
  text?: string;
  /** The version that was saved concurrently. */
  theirs?: Version;
}

export interface Editing {
  draft: Draft;
  /** The YAML, if it is shown instead of the form. */
  text?: string;
  /** The version that would be saved. Invalid YAML has none. */
  proposed?: Draft;
  changes: Difference[];
  /** The concurrent changes that have prevented saving. */
  conflict?: Difference[];
  isDirty: boolean;
  isBusy: boolean;
  error: string;
  change: (fields: Draft) => void;
  type: (text: string) => void;
  toggleYaml: () => void;
  save: () => void;
  combine: () => void;
  discard: () => void;
}

export function useEditing(address: string, live: Version): Editing {
  const [edit, setEdit] = useState<Edit>();
  const [yaml, setYaml] = useState<typeof import("./yaml")>();
  const [error, setError] = useState("");
  const [isBusy, setBusy] = useState(false);

  const { base, draft, text, theirs }: Edit = edit ?? { base: live, draft: live.draft };
  const changes = differences(base.draft, draft);
  const parsed = (): Draft =>
    yaml && text !== undefined ? yaml.fromYaml(text, base.draft) : draft;
  const update = (next: Edit): void =>
    setEdit(differences(next.base.draft, next.draft).length > 0 ? next : undefined);

  const attempt = (work: () => Promise<void> | void) => async (): Promise<void> => {
    setError("");
    setBusy(true);
    try {
      await work();
    } catch (failure) {
      setError(messageOf(failure));
    }
    setBusy(false);
  };

  const save = async (): Promise<void> => {
    if (!(await passesChecks())) {
      return;
    }

    const concurrent = await replace(address, base, parsed());
    if (concurrent) {
      setEdit({ base, draft, text, theirs: concurrent });
      return;
    }

    await reload(address);
    events.set({ type: "reset" });
    setEdit(undefined);
    notify("good", "Changes saved");
  };

  return {
    draft,
    proposed: unlessInvalid(parsed),
    changes,
    isBusy,
    error,
    text: yaml && (text ?? yaml.toYaml(draft)),
    conflict: theirs && differences(base.draft, theirs.draft),
    isDirty: edit !== undefined,
    change: (fields) => {
      setError("");
      update({ base, theirs, draft: { ...draft, ...fields } });
    },
    type: (typed) => setEdit({ base, theirs, draft, text: typed }),
    toggleYaml: attempt(async () => {
      update({ base, theirs, draft: parsed() });
      setYaml(yaml ? undefined : await import("./yaml"));
    }),
    save: attempt(save),
    combine: attempt(
      () => theirs && update({ base: theirs, draft: merge(base.draft, parsed(), theirs.draft) }),
    ),
    discard: attempt(() => setEdit(undefined)),
  };
}

function unlessInvalid(parse: () => Draft): Draft | undefined {
  try {
    return parse();
  } catch {
    return undefined;
  }
}

/** Saves a draft, or returns the version that has replaced its base in the meantime. */
async function replace(address: string, base: Version, draft: Draft): Promise<Version | undefined> {
  const current = async (): Promise<Version> => {
    const { data, etag } = await read<Draft>(address);
    return { draft: pick(data, Object.keys(base.draft)), etag };
  };

  // This comparison also covers fields that are not part of the ETag.
  const before = await current();
  if (differences(base.draft, before.draft).length > 0) {
    return before;
  }

  try {
    const body = unchecked(draft);
    await perform({ method: "PUT", url: address, body, headers: { "If-Match": before.etag } });
    return undefined;
  } catch (failure) {
    if (!hasStatus(failure, 412)) {
      throw failure;
    }
    return current();
  }
}
