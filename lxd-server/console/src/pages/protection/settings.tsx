// Protection policies and backup targets.

import { ActionButton, openDialog } from "../../actions/dialog";
import type { Policy, Target } from "../../api/types";
import { StandardForm } from "../../editor/form";
import { path } from "../../lib/url";
import { usePolicies, useTargets } from "../../state/lists";
import { Button } from "../../ui/button";
import { type Kind, USED_BY } from "../resources/kind";
import { PROTECTION_TABS } from "../tabs";
import { createPolicy, PolicyFields } from "./policy";
import { TargetButtons, TargetStatus } from "./reach";
import { describePolicy } from "./schedule";
import { addTarget, TargetSchedules } from "./target";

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
    >
      <PolicyFields
        value={props.draft.config ?? {}}
        onChange={(config) => props.change({ config })}
      />
    </StandardForm>
  ),
  createEntitlement: "admin",
  Create: () => <ActionButton look="primary" label="Create policy" action={createPolicy} />,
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
  columns: [
    { title: "Location", text: ({ url }) => url },
    { title: "Status", cell: (target) => <TargetStatus target={target} /> },
    USED_BY,
  ],
  Details: TargetButtons,
  fields: ["description", "config"],
  form: (props) => (
    <StandardForm {...props} table={{ object: "network-backup-target" }}>
      <TargetSchedules
        value={props.draft.config ?? {}}
        onChange={(config) => props.change({ config })}
      />
    </StandardForm>
  ),
  deleteVerb: "remove",
  loss: "The repository remains, but the cluster forgets its password.",
  createEntitlement: "admin",
  Create: () => (
    <Button look="primary" onClick={() => openDialog(addTarget())}>
      Add target
    </Button>
  ),
};
