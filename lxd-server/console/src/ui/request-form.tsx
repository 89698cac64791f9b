import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import { messageOf } from "../lib/format";
import { Button } from "./button";
import { Failure } from "./failure";
import { FormErrors } from "./frame";
import { Notice } from "./status";

interface RequestFormProps {
  /** The label of the button. */
  verb: string;
  look?: "primary";
  send: () => Promise<void>;
  children: ComponentChildren;
}

/** A form for a request that has no command, such as a login. An error appears at its field, or else above the button. */
export function RequestForm({ verb, look, send, children }: RequestFormProps): JSX.Element {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState("");
  const [claimed, claim] = useState("");

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    setError("");
    setBusy(true);
    await send().catch((failure: unknown) => setError(messageOf(failure)));
    setBusy(false);
  };

  return (
    <form class="stack request" onSubmit={submit}>
      <FormErrors.Provider value={{ errors: error ? [error] : [], claim }}>
        {children}
      </FormErrors.Provider>
      {error && error !== claimed && (
        <Notice tone="bad">
          <Failure error={error} advice="Check your input, and try again." />
        </Notice>
      )}
      <Button look={look} disabled={isBusy}>
        {verb}
      </Button>
    </form>
  );
}
