// The label, the hint and the error around a control.

import { type ComponentChildren, createContext, type JSX } from "preact";
import { useContext, useId, useLayoutEffect } from "preact/hooks";
import { Failure } from "./failure";

export interface FrameProps {
  label: string;
  hint?: string;
  /** The reason why the value is invalid. It prevents the submission of the form. */
  error?: string;
  /** Matches the errors of the server that this field causes. */
  about?: RegExp;
}

/** The errors of the last submission of a form. */
export interface ServerErrors {
  errors: string[];
  /** Reports that a field shows an error, so that the form need not repeat it. */
  claim: (error: string) => void;
}

interface Attributes {
  id: string;
  "aria-describedby": string;
  "aria-invalid": boolean;
}

export const FormErrors = createContext<ServerErrors>({ errors: [], claim: () => undefined });

/** Returns the error of the server that belongs to a part of a form, and claims it. */
export function useRejection(belongs: (error: string) => boolean): string | undefined {
  const { errors, claim } = useContext(FormErrors);
  const rejection = errors.find(belongs);
  useLayoutEffect(() => {
    if (rejection) {
      claim(rejection);
    }
  }, [rejection]);
  return rejection;
}

export function Frame({
  label,
  hint,
  error,
  about,
  children,
}: FrameProps & { children: (attributes: Attributes) => ComponentChildren }): JSX.Element {
  const id = useId();
  const rejection = useRejection((text) => about?.test(text) ?? false);
  const problem = error || rejection;
  const control = (): HTMLInputElement | null => document.querySelector(`[id="${id}"]`);

  useLayoutEffect(() => control()?.setCustomValidity?.(error ?? ""), [error]);
  useLayoutEffect(() => {
    if (rejection) {
      control()?.closest("details")?.setAttribute("open", "");
      control()?.scrollIntoView({ block: "center" });
    }
  }, [rejection]);

  return (
    <div class="field">
      <label for={id}>{label}</label>
      {children({ id, "aria-describedby": `${id}-notes`, "aria-invalid": Boolean(problem) })}
      <div id={`${id}-notes`} class="notes">
        {problem && (
          <div class="error" role="alert">
            {error || <Failure error={rejection} advice="Change this value, and try again." />}
          </div>
        )}
        {hint && <small>{hint}</small>}
      </div>
    </div>
  );
}
