// Protection policies and backup targets.

import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Policy, Target } from "../../api/types";
import { StandardForm } from "../../editor/form";
import { assignments, filled, lxc } from "../../lib/command";
import { count } from "../../lib/format";
import { path } from "../../lib/url";
import { isClustered, usePolicies, useTargets } from "../../state/lists";
import { Select, TextField } from "../../ui/fields";
import { TargetPicker } from "../../ui/pickers";
import { type Kind, USED_BY } from "../resources/kind";
import { PROTECTION_TABS } from "../tabs";

const SCHEDULES = ["@hourly", "@daily", "@weekly"];

export function describePolicy({ config }: Policy): string {
  const replicas = Number(config["replicas.count"] ?? 0);
  const snapshots = config["snapshots.schedule"];
  const backups = config["backups.schedule"];
  return [
    snapshots && `Snapshots ${snapshots}`,
    replicas && count(replicas, "replica"),
    backups && `Backups ${backups}`,
  ]
    .filter(Boolean)
    .join(" · ");
}

const createPolicy: Action<
  Record<
    "name" | "snapshots" | "snapshotsKeep" | "replicas" | "target" | "backups" | "backupsKeep",
    string
  >
> = {
  title: "Create a policy",
  verb: "Create",
  initial: {
    name: "",
    snapshots: "@hourly",
    snapshotsKeep: "hourly=24,daily=7",
    replicas: "",
    target: "",
    backups: "@daily",
    backupsKeep: "daily=14,monthly=12",
  },
  form: ({ values, bind }) => (
    <>
      <TextField label="Name" required {...bind("name")} />
      <div class="grid">
        <Select label="Snapshots" blank="None" options={SCHEDULES} {...bind("snapshots")} />
        {values.snapshots && <TextField label="Snapshots to keep" {...bind("snapshotsKeep")} />}
      </div>
      {isClustered() && (
        <Select
          label="Replicas"
          blank="None"
          options={["1", "2"]}
          hint="An instance with replicas fails over automatically, and stops when its member loses the quorum."
          {...bind("replicas")}
        />
      )}
      <TargetPicker blank="None" {...bind("target")} />
      {values.target && (
        <div class="grid">
          <Select label="Backups" options={SCHEDULES} {...bind("backups")} />
          <TextField label="Backups to keep" {...bind("backupsKeep")} />
        </div>
      )}
    </>
  ),
  steps: ({ name, snapshots, snapshotsKeep, replicas, target, backups, backupsKeep }) => {
    const config = filled({
      "snapshots.schedule": snapshots,
      "snapshots.keep": snapshots && snapshotsKeep,
      "replicas.count": replicas,
      "backups.target": target,
      "backups.schedule": target && backups,
      "backups.keep": target && backupsKeep,
    });
    return [
      {
        command: lxc("protect create", [name, ...assignments(config)]),
        request: { method: "POST", url: "/1.0/protection/policies", body: { name, config } },
      },
    ];
  },
};

export const policies: Kind<Policy> = {
  section: "policies",
  title: "Policies",
  noun: "policy",
  icon: "shield",
  tabs: PROTECTION_TABS,
  summary: "A policy schedules snapshots, replicas and backups.",
  advice: "One policy can protect single instances, or all instances of a profile or project.",
  useList: usePolicies,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/protection/policies/${name}`,
  command: ({ name }) => ({ noun: "protect", operands: [name] }),
  columns: [{ title: "Protection", text: describePolicy }, USED_BY],
  fields: ["description", "config"],
  form: (props) => (
    <StandardForm
      {...props}
      table={{ object: "instance", only: /^(snapshots|replicas|backups)\./ }}
    />
  ),
  createEntitlement: "admin",
  Create: () => <ActionButton look="primary" label="Create policy" action={createPolicy} />,
};

const addTarget: Action<Record<"name" | "url" | "password" | "access_key" | "secret_key", string>> =
  {
    title: "Add a backup target",
    verb: "Add",
    description: "Opens the repository, or creates it if it does not exist.",
    initial: { name: "", url: "", password: "", access_key: "", secret_key: "" },
    form: ({ values, bind }) => (
      <>
        <TextField label="Name" required {...bind("name")} />
        <TextField
          label="Location"
          required
          hint="A directory that all members share, or sftp:…, s3:… or rest:…"
          {...bind("url")}
        />
        <TextField
          label="Password"
          required
          secret
          hint="Keep it outside the cluster. Without it, no backup can be restored."
          {...bind("password")}
        />
        {/^(s3|rest):/.test(values.url) && (
          <div class="grid">
            <TextField label="Access key or user" {...bind("access_key")} />
            <TextField label="Secret key or user's password" secret {...bind("secret_key")} />
          </div>
        )}
      </>
    ),
    steps: ({ name, url, ...secrets }) => [
      {
        command: lxc("backup target add", [name, url]),
        request: { method: "POST", url: "/1.0/backup-targets", body: { name, url, secrets } },
      },
    ],
  };

export const targets: Kind<Target> = {
  section: "targets",
  title: "Backup targets",
  noun: "backup target",
  icon: "shield",
  tabs: PROTECTION_TABS,
  summary: "A target is an encrypted repository outside the cluster.",
  advice: "Backups can go to S3, SFTP, a REST server or a shared directory.",
  useList: useTargets,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/backup-targets/${name}`,
  command: ({ name }) => ({ noun: "backup target", operands: [name] }),
  columns: [{ title: "Location", text: ({ url }) => url }, USED_BY],
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "network-backup-target" }} />,
  deleteVerb: "remove",
  loss: "The repository remains, but the cluster forgets its password.",
  createEntitlement: "admin",
  Create: () => <ActionButton look="primary" label="Add target" action={addTarget} />,
};
