// The fields for the health check of a container.

import type { JSX } from "preact";
import type { Config } from "../../editor/document";
import { type Binding, Checkbox, NumberField, TextField } from "../../ui/fields";

export const COMMAND = "healthcheck.command";
/** The command that disables the check of an image or a profile. */
export const NO_CHECK = "none";

const SECONDS = "In seconds, or such as 2m.";

/** The keys beside the command. `fallback` applies unless an image or a profile has a value. */
export const TUNING = [
  { key: "healthcheck.interval", label: "Interval", fallback: "30", hint: SECONDS },
  { key: "healthcheck.timeout", label: "Timeout", fallback: "30", hint: SECONDS },
  {
    key: "healthcheck.start_period",
    label: "Start period",
    fallback: "0",
    hint: "Failures do not count for this time after a start.",
  },
  {
    key: "healthcheck.retries",
    label: "Retries",
    fallback: "3",
    hint: "This many failures in a row make it unhealthy.",
    isCount: true,
  },
];

export interface HealthCheck {
  isOff: boolean;
  /** The keys as they were typed. */
  keys: Config;
}

interface Props extends Binding<HealthCheck> {
  /** The keys of the profiles. */
  inherited: Config;
  /** Whether the image is an OCI image, which may have a check. */
  isApplication: boolean;
}

export function healthCheckOf(config: Config): HealthCheck {
  const isOff = config[COMMAND] === NO_CHECK;
  return { isOff, keys: isOff ? { ...config, [COMMAND]: "" } : config };
}

/** Returns all keys of a check. Those that are unset have an empty value. */
export function healthConfig({ isOff, keys }: HealthCheck): Config {
  const typed = (key: string): string => keys[key]?.trim() ?? "";
  return isOff
    ? { [COMMAND]: NO_CHECK }
    : Object.fromEntries(
        [COMMAND, ...TUNING.map(({ key }) => key)].map((key) => [key, typed(key)]),
      );
}

export function HealthCheckFields(props: Props): JSX.Element {
  const { value, onChange, inherited, isApplication } = props;
  const field = (key: string, fallback: string): Binding<string> & FieldHelp => ({
    value: value.keys[key] ?? "",
    onChange: (text) => onChange({ ...value, keys: { ...value.keys, [key]: text } }),
    placeholder: inherited[key] || fallback,
    about: new RegExp(key.replace(".", "\\.")),
  });

  return (
    <>
      {(isApplication || inherited[COMMAND] || value.isOff) && (
        <Checkbox
          label="Run no health check"
          hint="Also ignores the check of the image and of the profiles."
          value={value.isOff}
          onChange={(isOff) => onChange({ ...value, isOff })}
        />
      )}
      {!value.isOff && (
        <>
          <TextField
            label="Check command"
            hint="It runs in the instance, without a shell, and has to exit with 0. An unhealthy instance gets a warning, but is not restarted."
            {...field(COMMAND, isApplication ? "As in the image" : "None")}
          />
          <div class="grid pairs">
            {TUNING.map(({ key, label, hint, fallback, isCount }) => {
              const Field = isCount ? NumberField : TextField;
              const blank = isApplication ? `As in the image, or ${fallback}` : fallback;
              return <Field key={key} label={label} hint={hint} {...field(key, blank)} />;
            })}
          </div>
        </>
      )}
    </>
  );
}

interface FieldHelp {
  placeholder: string;
  about: RegExp;
}
