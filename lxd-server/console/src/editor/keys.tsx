import type { JSX } from "preact";
import { useId, useLayoutEffect, useState } from "preact/hooks";
import { matches } from "../lib/format";
import { Button, IconButton } from "../ui/button";
import { type Binding, Search } from "../ui/fields";
import { type Config, without } from "./document";
import { findHelp, type KeyHelp, type KeyTable, useKeyHelp } from "./help";
import type { Inherited } from "./inheritance";
import { errorsAbout, TEXT } from "./types";
import { Value } from "./value";

/** The keys that the server maintains. Only the YAML shows them. */
const INTERNAL = /^(volatile|image)\./;

interface KeysProps extends Binding<Config> {
  table?: KeyTable;
  inherited?: Inherited<string>;
  readOnly: boolean;
  /** The name of the device that has the keys. */
  device?: string;
}

/** Edits keys, with their descriptions and inherited values. */
export function Keys(props: KeysProps): JSX.Element {
  const { value, onChange, table, inherited = {}, readOnly, device } = props;
  const id = useId();
  const help = useKeyHelp(table);
  const [added, setAdded] = useState<{ key: string }>();
  useLayoutEffect(() => {
    const addedRow = document.getElementById(`${id}-${added?.key}`);
    addedRow?.querySelector<HTMLElement>("input, select, textarea")?.focus();
  }, [id, added]);

  const keys = Object.keys({ ...inherited, ...value })
    .filter((key) => !INTERNAL.test(key) || key === added?.key)
    .sort();
  const add = (key: string): void => {
    onChange({ ...value, [key]: value[key] ?? inherited[key]?.value ?? "" });
    setAdded({ key });
  };

  const row = (key: string): JSX.Element => {
    const own = value[key];
    const parent = inherited[key];
    const about = findHelp(help, key);
    const origin = own === undefined ? "Inherited" : `Overrides ${parent?.value}`;

    return (
      <div key={key} id={`${id}-${key}`} class="key">
        <div>
          <code>{key}</code>
          <small>{about?.text}</small>
        </div>
        <Value
          label={key}
          hint={parent && `${origin} from ${parent.source}`}
          about={errorsAbout(key, device, own)}
          help={about}
          readOnly={readOnly || own === undefined}
          value={own ?? parent?.value ?? ""}
          onChange={(changed) => onChange({ ...value, [key]: changed })}
        />
        {!readOnly &&
          (own === undefined ? (
            <Button onClick={() => add(key)}>Override</Button>
          ) : (
            <IconButton
              icon="close"
              label={`Remove ${key}`}
              onClick={() => onChange(without(value, key))}
            />
          ))}
      </div>
    );
  };

  return (
    <>
      {keys.length === 0 && <p class="muted">No keys are set, so the defaults apply.</p>}
      {keys.map(row)}
      {!readOnly && (
        <KeyFinder
          help={help.filter(({ name }) => !keys.includes(name) && !INTERNAL.test(name))}
          onPick={add}
        />
      )}
    </>
  );
}

function KeyFinder({
  help,
  onPick,
}: {
  help: KeyHelp[];
  onPick: (key: string) => void;
}): JSX.Element {
  const [search, setSearch] = useState<string>();
  const id = useId();
  const isOpen = search !== undefined;
  const focus = (): void => document.getElementById(id)?.querySelector("input")?.focus();
  useLayoutEffect(focus, [isOpen]);
  if (!isOpen) {
    return (
      <div>
        <Button onClick={() => setSearch("")}>Add key</Button>
      </div>
    );
  }

  const typed = search.trim();
  const found = help.filter(({ name, text }) => matches(`${name} ${text}`, typed));
  if (/^\S*[^\s.]$/.test(typed) && !found.some(({ name }) => name === typed)) {
    found.push({
      name: typed,
      text: findHelp(help, typed)?.text ?? "Add a key with this name.",
      fallback: "",
      type: TEXT,
    });
  }

  const pick = (name: string): void => {
    if (name.includes("*")) {
      setSearch(name.split("*")[0]);
      focus();
    } else {
      setSearch(undefined);
      onPick(name);
    }
  };

  return (
    <div id={id} class="finder">
      <div class="row">
        <Search label="Search keys" value={search} onChange={setSearch} />
        <IconButton
          icon="close"
          label="Close the list of keys"
          onClick={() => setSearch(undefined)}
        />
      </div>
      <ul>
        {found.map(({ name, text, fallback }) => (
          <li key={name}>
            <button type="button" onClick={() => pick(name)}>
              <code>{name}</code>{" "}
              <small>
                {text} {fallback && `Default: ${fallback}`}
              </small>
            </button>
          </li>
        ))}
      </ul>
    </div>
  );
}
