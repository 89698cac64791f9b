// Labelled controls of forms.

import type { ComponentChildren, JSX } from "preact";
import { useId, useLayoutEffect } from "preact/hooks";

export interface Binding<T> {
  value: T;
  onChange: (value: T) => void;
}

export interface FieldProps<T> extends Binding<T> {
  label: string;
  hint?: string;
}

export interface Option {
  value: string;
  label: string;
}

interface FrameProps {
  label: string;
  hint?: string;
  children: (attributes: { id: string; "aria-describedby"?: string }) => ComponentChildren;
}

function Frame({ label, hint, children }: FrameProps): JSX.Element {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, "aria-describedby": hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface TextProps extends FieldProps<string> {
  required?: boolean;
  secret?: boolean;
  placeholder?: string;
}

export function TextField({ label, hint, secret, onChange, ...rest }: TextProps): JSX.Element {
  return (
    <Frame label={label} hint={hint}>
      {(attributes) => (
        <input
          {...attributes}
          {...rest}
          type={secret ? "password" : "text"}
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          onInput={(event) => onChange(event.currentTarget.value)}
        />
      )}
    </Frame>
  );
}

interface SelectProps extends FieldProps<string> {
  options: (string | Option)[];
  /** The label of the empty value. Without it, the first option replaces a value that is not offered. */
  blank?: string;
}

export function Select({ label, hint, value, onChange, options, blank }: SelectProps): JSX.Element {
  const given = options.map((option) =>
    typeof option === "string" ? { value: option, label: option } : option,
  );
  const all = blank ? [{ value: "", label: blank }, ...given] : given;

  useLayoutEffect(() => {
    if (given.length > 0 && !all.some((option) => option.value === value)) {
      onChange(all[0]?.value ?? "");
    }
  });

  return (
    <Frame label={label} hint={hint}>
      {(attributes) => (
        <select
          {...attributes}
          value={value}
          required={!blank}
          onChange={(event) => onChange(event.currentTarget.value)}
        >
          {all.map((option) => (
            <option key={option.value} value={option.value}>
              {option.label}
            </option>
          ))}
        </select>
      )}
    </Frame>
  );
}

export function Checkbox({ label, hint, value, onChange }: FieldProps<boolean>): JSX.Element {
  return (
    <label class="checkbox">
      <input
        type="checkbox"
        checked={value}
        onChange={(event) => onChange(event.currentTarget.checked)}
      />
      <span>
        {label}
        {hint && <small>{hint}</small>}
      </span>
    </label>
  );
}

/** Selects several names, and keeps the order in which they were chosen. */
export function Choices({
  label,
  hint,
  value,
  onChange,
  options,
}: FieldProps<string[]> & { options: string[] }): JSX.Element {
  const all = [...new Set([...options, ...value])];
  return (
    <fieldset class="field">
      <legend>{label}</legend>
      <div class="row spaced">
        {all.map((name) => (
          <Checkbox
            key={name}
            label={name}
            value={value.includes(name)}
            onChange={(isOn) =>
              onChange(isOn ? [...value, name] : value.filter((other) => other !== name))
            }
          />
        ))}
      </div>
      <small>{all.length === 0 ? "None exist yet." : hint}</small>
    </fieldset>
  );
}

export function Search({ label, value, onChange }: FieldProps<string>): JSX.Element {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}
