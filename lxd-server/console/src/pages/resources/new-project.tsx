// The creation of a project in which instances can be launched at once.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { Config, Devices } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { parseSize } from "../../lib/size";
import { names, useNetworks, useProfiles } from "../../state/lists";
import { Checkbox, NumberField, TextField } from "../../ui/fields";
import { NetworkPicker, PoolPicker } from "../../ui/pickers";
import { Section } from "../../ui/section";
import { SizeField } from "../../ui/size";
import { rootDisk } from "../launch/settings";

/** A limit on the sum of a resource. Each instance then needs a share, which the profile provides. */
interface Quota {
  total: string;
  share: string;
}

type Resource = "cpu" | "memory" | "disk";

interface NewProject extends Record<Resource, Quota> {
  name: string;
  pool: string;
  network: string;
  restricted: boolean;
  instances: string;
}

export function CreateProjectButton(): JSX.Element | null {
  const profiles = useProfiles("default");
  const networks = useNetworks("default");
  if ([profiles, networks].some(({ data, error }) => !data && !error)) {
    return null;
  }

  // The new project begins with the pool and the network of the default one.
  const devices = profiles.data?.find(({ name }) => name === "default")?.devices ?? {};
  const pool = rootDisk(devices)?.options.pool ?? "";
  const network =
    Object.values(devices).find((device) => device.network)?.network ?? names(networks)[0] ?? "";
  return (
    <ActionButton look="primary" label="Create project" action={createProject(pool, network)} />
  );
}

function createProject(pool: string, network: string): Action<NewProject> {
  return {
    title: "Create a project",
    verb: "Create",
    description: "Its instances use this pool and this network by default.",
    initial: {
      name: "",
      pool,
      network,
      restricted: false,
      instances: "",
      cpu: { total: "", share: "1" },
      memory: { total: "", share: "1GiB" },
      disk: { total: "", share: "10GiB" },
    },
    form: (form) => <ProjectForm {...form} />,
    steps: (values) => [step(values)],
  };
}

function ProjectForm(form: Form<NewProject>): JSX.Element {
  const { bind } = form;
  return (
    <>
      <TextField label="Name" required about={/project name|already exists/i} {...bind("name")} />
      <div class="grid">
        <PoolPicker about={/storage pool/i} {...bind("pool")} />
        <NetworkPicker project="default" blank="None" about={/\bnetwork\b/i} {...bind("network")} />
      </div>
      <Checkbox
        label="Restricted"
        hint="Rejects the keys and devices that give access to the hosts."
        {...bind("restricted")}
      />
      <Section title="Limits">
        <p class="muted">A limit counts what the instances may use, also while they are stopped.</p>
        <div class="grid pairs">
          <NumberField
            label="Instances"
            placeholder="No limit"
            about={/limits\.instances/}
            {...bind("instances")}
          />
        </div>
        <QuotaFields {...form} resource="cpu" noun="Processor cores" />
        <QuotaFields {...form} resource="memory" noun="Memory" />
        <QuotaFields {...form} resource="disk" noun="Disk space" />
      </Section>
    </>
  );
}

function QuotaFields({
  values,
  bind,
  resource,
  noun,
}: Form<NewProject> & { resource: Resource; noun: string }): JSX.Element {
  const { total, share } = values[resource];
  const { onChange } = bind(resource);
  const Field = resource === "cpu" ? NumberField : SizeField;
  const isTooLarge = (parseSize(share) ?? 0) > (parseSize(total) ?? Number.POSITIVE_INFINITY);

  return (
    <div class="grid pairs">
      <Field
        label={`${noun} in total`}
        placeholder="No limit"
        about={new RegExp(`limits\\.${resource}`)}
        value={total}
        onChange={(next) => onChange({ total: next, share })}
      />
      {total && (
        <Field
          label={`${noun} of a new instance`}
          required
          error={isTooLarge ? "This is more than the total." : undefined}
          value={share}
          onChange={(next) => onChange({ total, share: next })}
        />
      )}
    </div>
  );
}

function step(values: NewProject): Step {
  const { pool, network, restricted, instances, cpu, memory, disk } = values;
  const name = values.name.trim();
  const shareOf = ({ total, share }: Quota): string => total && share;

  const config = filled({
    restricted: restricted ? "true" : "",
    "limits.instances": instances,
    "limits.cpu": cpu.total,
    "limits.memory": memory.total,
    "limits.disk": disk.total,
  });
  const shares: Config = filled({ "limits.cpu": shareOf(cpu), "limits.memory": shareOf(memory) });
  const size = filled({ size: shareOf(disk) });
  const devices: Devices = {
    ...(pool && { root: { type: "disk", path: "/", pool, ...size } }),
    ...(network && { eth0: { type: "nic", name: "eth0", network } }),
  };

  const create = lxc("project create", [name], {
    config: assignments(config),
    storage: pool,
    network,
  });
  const completions = [
    Object.keys(shares).length > 0 &&
      lxc("profile set default", assignments(shares), { project: name }),
    size.size && lxc("profile device set default root", assignments(size), { project: name }),
  ].filter(Boolean);

  return {
    command: [create, ...completions].join("\n"),
    request: checked({
      method: "POST",
      url: "/1.0/projects",
      body: { name, config, profile: { config: shares, devices } },
    }),
  };
}
