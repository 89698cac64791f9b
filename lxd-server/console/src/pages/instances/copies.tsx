// The actions that clone, rename and export an instance.

import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { downloadAdvice, saveAs } from "../../api/download";
import { checked } from "../../api/routes";
import type { Instance } from "../../api/types";
import { lxc } from "../../lib/command";
import { qualified } from "../../lib/format";
import { url } from "../../lib/url";
import { type InstanceName, instanceUrl } from "../../state/instances";
import { type Binding, Checkbox, TextField } from "../../ui/fields";
import { instancePage } from "../../ui/links";
import { MemberPicker } from "../../ui/pickers";
import { Notice } from "../../ui/status";
import { stateRequest } from "./actions";

interface CloneValues {
  name: string;
  target: string;
  snapshots: boolean;
  start: boolean;
}

export function clone(instance: Instance): Action<CloneValues> {
  const { project, description } = instance;
  const isRunning = instance.status === "Running";
  const create = ({ name, target, snapshots }: CloneValues): Step => ({
    command: lxc("copy", [instance.name, name.trim()], {
      "instance-only": !snapshots,
      stateless: isRunning,
      target,
      project,
    }),
    request: checked({
      method: "POST",
      url: url("/1.0/instances", { project, target }),
      body: {
        name: name.trim(),
        description,
        ephemeral: instance.ephemeral,
        source: { type: "copy", source: instance.name, instance_only: !snapshots },
      },
    }),
    locksForm: true,
  });

  return {
    title: `Clone ${qualified(instance)}`,
    verb: "Clone",
    description:
      "The clone gets the same settings, and copies of the disks. It shares folders of the host, and volumes that other instances also use. Firewall rules and floating addresses that name the original do not apply to it.",
    initial: { name: `${instance.name}-copy`, target: "", snapshots: false, start: false },
    form: ({ bind }) => (
      <>
        <div class="grid">
          <NameField label="Name" {...bind("name")} />
          <MemberPicker blank="Automatic" {...bind("target")} />
        </div>
        <Checkbox label="Include the snapshots" {...bind("snapshots")} />
        <Checkbox label="Start the clone" {...bind("start")} />
      </>
    ),
    steps: (values) => [
      create(values),
      ...(values.start ? [start({ name: values.name.trim(), project })] : []),
    ],
    next: ({ name }) => instancePage({ name: name.trim(), project }),
  };
}

export function rename(instance: Instance): Action<{ name: string }> {
  const { project } = instance;
  const isRunning = instance.status === "Running";
  const steps = (name: string): Step[] => {
    const command = lxc("rename", [instance.name, name], { project });
    const address = instanceUrl(instance);
    if (!isRunning) {
      return [{ command, request: checked({ method: "POST", url: address, body: { name } }) }];
    }

    const stop = lxc("stop", [instance.name], { project });
    const body = { name, migration: true, live: false };
    return [
      {
        command: [stop, command, lxc("start", [name], { project })].join(" &&\n"),
        request: checked({ method: "POST", url: address, body }),
      },
    ];
  };

  return {
    title: `Rename ${qualified(instance)}`,
    verb: "Rename",
    description: "The name in the DNS of its networks changes too.",
    initial: { name: instance.name },
    form: ({ bind }) => (
      <>
        <NameField label="New name" {...bind("name")} />
        {isRunning && (
          <Notice tone="warning">The instance stops, and starts again with its new name.</Notice>
        )}
      </>
    ),
    steps: ({ name }) => (name.trim() === instance.name ? [] : steps(name.trim())),
    next: ({ name }) => instancePage({ name: name.trim(), project }),
  };
}

export function exportInstance(instance: Instance): Action<{ snapshots: boolean }> {
  const { name, project } = instance;
  const file = `${name}.tar.gz`;
  const compression = "gzip";

  return {
    title: `Export ${qualified(instance)}`,
    verb: "Export",
    description: `The file has the settings, the root disk and the volumes that only this instance uses. It has no shared volumes, ISO volumes or folders of the host. ${downloadAdvice(file)}`,
    initial: { snapshots: false },
    form: ({ bind }) => <Checkbox label="Include the snapshots" {...bind("snapshots")} />,
    steps: ({ snapshots }) => {
      // This route sends the export while it is written, so the server stores nothing.
      const address = url(instanceUrl(instance, "/export"), {
        compression,
        "without-snapshots": !snapshots,
      });
      return [
        {
          command: lxc("export", [name, file], {
            compression,
            "instance-only": !snapshots,
            project,
          }),
          request: (report) => saveAs(file, { method: "GET", url: address }, report),
        },
      ];
    },
  };
}

function NameField(props: Binding<string> & { label: string }): JSX.Element {
  const isValid = /^([a-z]([a-z\d-]{0,61}[a-z\d])?)?$/i.test(props.value.trim());
  return (
    <TextField
      {...props}
      required
      about={/already (exists|in use)/}
      error={
        isValid
          ? undefined
          : "Use up to 63 letters, digits and hyphens. Begin with a letter, and do not end with a hyphen."
      }
    />
  );
}

function start(instance: InstanceName): Step {
  return {
    command: lxc("start", [instance.name], { project: instance.project }),
    request: stateRequest(instance, "start"),
    advice: `${qualified(instance)} exists, but is stopped.`,
  };
}
