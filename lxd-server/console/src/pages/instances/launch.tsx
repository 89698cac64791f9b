import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import type { Action, Form, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { assignments, filled, lxc } from "../../lib/command";
import { url } from "../../lib/url";
import { useImages, useProjects } from "../../state/lists";
import { can } from "../../state/rights";
import { Checkbox, Select, TextField } from "../../ui/fields";
import {
  MemberPicker,
  NetworkPicker,
  PolicyPicker,
  PoolPicker,
  ProfilesPicker,
} from "../../ui/pickers";
import { Loaded } from "../../ui/status";
import {
  type ImageChoice,
  ImageFields,
  imageCommand,
  imageName,
  imageSource,
  isStored,
  NO_IMAGE,
} from "../resources/image-source";
import { defaultDevices } from "../resources/projects";

interface Launch {
  name: string;
  project: string;
  image: ImageChoice;
  vm: boolean;
  cpu: string;
  memory: string;
  target: string;
  policy: string;
  pool: string;
  network: string;
  profiles: string[];
  start: boolean;
}

export function LaunchButton({ project }: { project?: string }): JSX.Element | null {
  const projects = (useProjects().data ?? [])
    .filter((one) => can(one, "can_create_instances"))
    .map(({ name }) => name);
  const action: Action<Launch> = {
    title: "Launch an instance",
    verb: "Launch",
    next: "/ui/instances",
    initial: {
      name: "",
      project:
        [project, "default", ...projects].find((name) => name && projects.includes(name)) ?? "",
      image: NO_IMAGE,
      vm: false,
      cpu: "",
      memory: "",
      target: "",
      policy: "",
      pool: "",
      network: "",
      profiles: ["default"],
      start: true,
    },
    form: (form) => <LaunchForm {...form} projects={projects} />,
    steps: (values) => (values.image.name ? [step(values)] : []),
  };
  return projects.length > 0 ? (
    <ActionButton look="primary" label="Launch instance" action={action} />
  ) : null;
}

function LaunchForm({
  values,
  bind,
  projects,
}: Form<Launch> & { projects: string[] }): JSX.Element {
  const { project, image } = values;
  const images = useImages(project);
  const storedType =
    isStored(image) && images.data?.find((one) => imageName(one) === image.name)?.type;
  useEffect(() => bind("vm").onChange(storedType === "virtual-machine"), [storedType]);

  return (
    <>
      <div class="grid">
        <TextField label="Name" placeholder="Random" {...bind("name")} />
        {projects.length > 1 && <Select label="Project" options={projects} {...bind("project")} />}
      </div>
      <Loaded result={images}>
        {(stored) => <ImageFields stored={stored} {...bind("image")} />}
      </Loaded>
      {!isStored(image) && <Checkbox label="Virtual machine" {...bind("vm")} />}
      <div class="grid">
        <TextField label="Processor cores" placeholder="Such as 2" {...bind("cpu")} />
        <TextField label="Memory" placeholder="Such as 4GiB" {...bind("memory")} />
        <MemberPicker blank="Automatic" {...bind("target")} />
        <PolicyPicker blank="Inherited" {...bind("policy")} />
      </div>
      <details>
        <summary>More options</summary>
        <div class="stack">
          <div class="grid">
            <PoolPicker blank="Inherited" {...bind("pool")} />
            <NetworkPicker project={project} blank="Inherited" {...bind("network")} />
          </div>
          <ProfilesPicker project={project} {...bind("profiles")} />
          <Checkbox label="Start the instance" {...bind("start")} />
        </div>
      </details>
    </>
  );
}

function step(values: Launch): Step {
  const { name, project, image, vm, target, pool, network, profiles, start } = values;
  const config = filled({
    "limits.cpu": values.cpu,
    "limits.memory": values.memory,
    "protect.policy": values.policy,
  });
  const flags = {
    vm,
    config: assignments(config),
    profile: profiles.join() !== "default" && profiles,
    "no-profiles": profiles.length === 0,
    storage: pool,
    network,
    target,
    project,
  };

  return {
    command: imageCommand(image, (source) =>
      lxc(start ? "launch" : "init", name ? [source, name] : [source], flags),
    ),
    request: {
      method: "POST",
      url: url("/1.0/instances", { project, target }),
      body: {
        name,
        type: vm ? "virtual-machine" : "container",
        source: imageSource(image),
        config,
        devices: defaultDevices(pool, network),
        profiles,
        start,
      },
    },
  };
}
