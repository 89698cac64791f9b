// The form of a protection policy.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Config } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { isClustered, names, useTargets } from "../../state/lists";
import { type Binding, Select, TextField } from "../../ui/fields";
import { bindKey, including, KeepField, ScheduleField, TimeZoneNote } from "./fields";

const FIRST_BACKUPS = { "backups.schedule": "0 2 * * *", "backups.keep": "daily=14,monthly=12" };
const NO_BACKUPS = { "backups.target": "", "backups.schedule": "", "backups.test.schedule": "" };

export const createPolicy: Action<{ name: string; config: Config }> = {
  title: "Create a policy",
  verb: "Create",
  initial: {
    name: "",
    config: { "snapshots.schedule": "@hourly", "snapshots.keep": "hourly=24,daily=7" },
  },
  form: ({ bind }) => (
    <>
      <TextField label="Name" required about={/already exists|\bname\b/i} {...bind("name")} />
      <PolicyFields {...bind("config")} />
    </>
  ),
  steps: (values) => {
    const name = values.name.trim();
    const config = withoutIdleRules(values.config);
    return [
      {
        command: lxc("protect create", [name, ...assignments(config)]),
        request: checked({
          method: "POST",
          url: "/1.0/protection/policies",
          body: { name, config },
        }),
      },
    ];
  },
};

/** Removes the keep rules that the form hides, which would thin out the copies of other schedules. */
function withoutIdleRules(config: Config): Config {
  return filled({
    ...config,
    ...(!config["snapshots.schedule"] && { "snapshots.keep": "" }),
    ...(!config["backups.target"] && { "backups.keep": "" }),
  });
}

export function PolicyFields(config: Binding<Config>): JSX.Element {
  const snapshots = bindKey(config, "snapshots.schedule");
  const replicas = bindKey(config, "replicas.count");

  return (
    <>
      <ScheduleField
        label="Snapshots"
        hint="Snapshots undo mistakes. They are on the same disk as the instance."
        {...snapshots}
      />
      {snapshots.value && (
        <KeepField label="Snapshots to keep" {...bindKey(config, "snapshots.keep")} />
      )}
      {isClustered() && (
        <Select
          label="Replicas"
          blank="None"
          options={including(["1", "2"], replicas.value)}
          hint={`If the host fails, a replica on another member starts, without the changes of the last ${config.value["replicas.interval"] || "minute"}. So that it never runs twice, the instance stops if its host is cut off from most members.`}
          {...replicas}
        />
      )}
      <BackupFields {...config} />
      <TimeZoneNote />
    </>
  );
}

function BackupFields(config: Binding<Config>): JSX.Element {
  const targets = useTargets();
  const target = config.value["backups.target"] ?? "";

  // A schedule cannot run without a target.
  const choose = (chosen: string): void =>
    config.onChange(
      filled(
        chosen
          ? { ...(target ? {} : FIRST_BACKUPS), ...config.value, "backups.target": chosen }
          : { ...config.value, ...NO_BACKUPS },
      ),
    );

  return (
    <>
      <Select
        label="Backup target"
        blank="None"
        options={including(names(targets), target)}
        hint={
          targets.data?.length === 0
            ? 'For backups, first add a target under "Backup targets".'
            : "Backups survive the loss of the whole cluster."
        }
        value={target}
        onChange={choose}
      />
      {target && (
        <>
          <ScheduleField label="Backups" {...bindKey(config, "backups.schedule")} />
          <KeepField label="Backups to keep" {...bindKey(config, "backups.keep")} />
        </>
      )}
    </>
  );
}
