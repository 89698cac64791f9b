// The form of a backup target.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Config } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { type Binding, TextField } from "../../ui/fields";
import { Notice } from "../../ui/status";
import { bindKey, ScheduleField, TimeZoneNote } from "./fields";
import { secretFiles, secretsOf } from "./login";
import { PasswordFields, type PasswordValues, passwordOf, SheetButtons } from "./password";
import { PlaceFields, type PlaceValues } from "./place";
import { generatePassword, locationOf, type Sheet, serverProblem } from "./repository";

interface Values {
  place: PlaceValues;
  encryption: PasswordValues;
  name: string;
  config: Config;
}

/** Returns the action with a new password, so each dialog needs its own call. */
export function addTarget(): Action<Values> {
  return {
    title: "Add a backup target",
    verb: "Add",
    description: "Opens the encrypted repository there, or creates it if it does not exist.",
    initial: {
      name: "",
      config: {},
      place: {
        type: "sftp",
        server: "",
        port: "",
        user: "",
        folder: "",
        secret: "",
        key: "",
        region: "",
        ca: "",
      },
      encryption: {
        source: "generated",
        generated: generatePassword(),
        typed: "",
        repeated: "",
        stored: "",
      },
    },
    form: (form) => <Fields {...form} />,
    steps: (values) => {
      const { place, encryption } = values;
      const isStored = encryption.stored !== "" && encryption.stored === passwordOf(encryption);
      return isStored && !serverProblem(place) ? [creation(values)] : [];
    },
    result: (_, values) => (
      <>
        <Notice tone="good">
          The target is ready. To back up instances on a schedule, choose it in a{" "}
          <a href="/ui/policies">policy</a>.
        </Notice>
        <p>This is the last time that the recovery sheet is available.</p>
        <SheetButtons sheet={sheetOf(values)} />
      </>
    ),
  };
}

function Fields({ values, bind }: Form<Values>): JSX.Element {
  return (
    <>
      <TextField label="Name" required placeholder="offsite" {...bind("name")} />
      <PlaceFields {...formOf(bind("place"))} />
      <PasswordFields {...formOf(bind("encryption"))} sheet={sheetOf(values)} />
      <details>
        <summary>Schedules of the repository</summary>
        <div class="stack">
          <TargetSchedules {...bind("config")} />
        </div>
      </details>
    </>
  );
}

/** Returns the form of a group of values. */
function formOf<V>({ value: values, onChange }: Binding<V>): Form<V> {
  return {
    values,
    bind: (name) => ({
      value: values[name],
      onChange: (value) => onChange({ ...values, [name]: value }),
    }),
  };
}

function sheetOf({ name, place, encryption }: Values): Sheet {
  return { name: name.trim(), location: locationOf(place), password: passwordOf(encryption) };
}

function creation(values: Values): Step {
  const { place } = values;
  const { name, location, password } = sheetOf(values);
  const secrets = secretsOf(place.type, place, password);
  const config = { ...values.config, ...serverKeys(place) };

  return {
    command: lxc(
      "backup target add",
      [name, location, ...assignments(config)],
      secretFiles(secrets),
    ),
    request: checked({
      method: "POST",
      url: "/1.0/backup-targets",
      body: { name, url: location, config, secrets },
    }),
  };
}

function serverKeys({ type, region, ca }: PlaceValues): Config {
  return filled({
    "s3.region": type === "s3" ? region.trim() : "",
    "tls.ca": type === "s3" || type === "rest" ? ca.trim() : "",
  });
}

export function TargetSchedules(config: Binding<Config>): JSX.Element {
  // Without its key, a job of a target runs daily.
  const schedule = (key: string): Binding<string> => {
    const { value, onChange } = bindKey(config, key);
    return { value: value || "@daily", onChange: (chosen) => onChange(chosen || "@never") };
  };
  const database = schedule("database.schedule");

  return (
    <>
      <ScheduleField
        label="Database backups"
        hint="These have the settings of the cluster. Policies schedule the backups of instances."
        {...database}
      />
      {database.value === "@never" && (
        <Notice tone="warning">
          Without database backups, this target cannot restore the settings of a lost cluster.
        </Notice>
      )}
      <ScheduleField
        label="Repository checks"
        hint="Each check reads a part of the data to find damage."
        {...schedule("check.schedule")}
      />
      <ScheduleField
        label="Cleanups"
        hint="A cleanup deletes the backups that their policies no longer keep."
        {...schedule("prune.schedule")}
      />
      <TimeZoneNote />
    </>
  );
}
