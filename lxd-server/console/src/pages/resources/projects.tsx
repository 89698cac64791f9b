// Projects and their profiles.

import type { Action, Step } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import type { Profile, Project } from "../../api/types";
import { type Devices, isOn, without } from "../../editor/document";
import { StandardForm } from "../../editor/form";
import { assignments, lxc } from "../../lib/command";
import { path, url } from "../../lib/url";
import { useProfiles, useProjects } from "../../state/lists";
import { Checkbox, TextField } from "../../ui/fields";
import { NetworkPicker, PoolPicker } from "../../ui/pickers";
import { type Kind, USED_BY } from "./kind";

export const profiles: Kind<Profile> = {
  section: "profiles",
  title: "Profiles",
  noun: "profile",
  icon: "sliders",
  feature: "features.profiles",
  summary: "Instances inherit keys and devices from their profiles.",
  advice: "A profile holds the settings that several instances share.",
  useList: useProfiles,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/profiles/${name}`,
  command: ({ name }) => ({ noun: "profile", operands: [name] }),
  columns: [{ title: "Devices", text: ({ devices }) => Object.keys(devices).join(", ") }, USED_BY],
  fields: ["description", "config", "devices"],
  form: (props) => <StandardForm {...props} table={{ object: "instance" }} />,
  isPermanent: ({ name }) => name === "default",
  createEntitlement: "can_create_profiles",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Create profile" action={createProfile(project)} />
  ),
};

export const projects: Kind<Project> = {
  section: "projects",
  title: "Projects",
  noun: "project",
  icon: "folder",
  summary: "Projects separate the instances of teams, and limit their resources.",
  advice: "Only the projects that you may view are listed.",
  useList: useProjects,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/projects/${name}`,
  command: ({ name }) => ({ noun: "project", operands: [name] }),
  columns: [
    {
      title: "Restricted",
      text: ({ config }) => (isOn(config.restricted) ? "Yes" : "No"),
    },
    USED_BY,
  ],
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "project" }} />,
  isPermanent: ({ name }) => name === "default",
  createEntitlement: "can_create_projects",
  Create: () => <ActionButton look="primary" label="Create project" action={createProject} />,
};

/** Returns the devices for the options `--storage` and `--network` of `lxc`. */
export function defaultDevices(pool: string, network: string): Devices {
  return {
    ...(pool && { root: { type: "disk", path: "/", pool } }),
    ...(network && { eth0: { type: "nic", name: "eth0", network } }),
  };
}

function createProfile(project: string): Action<{ name: string }> {
  return {
    title: "Create a profile",
    verb: "Create",
    initial: { name: "" },
    form: ({ bind }) => <TextField label="Name" required {...bind("name")} />,
    steps: ({ name }) => [
      {
        command: lxc("profile create", [name], { project }),
        request: { method: "POST", url: url("/1.0/profiles", { project }), body: { name } },
      },
    ],
  };
}

const createProject: Action<{ name: string; pool: string; network: string; restricted: boolean }> =
  {
    title: "Create a project",
    verb: "Create",
    description:
      "Its default profile receives a root disk in the pool, and an interface on the network.",
    initial: { name: "", pool: "", network: "", restricted: false },
    form: ({ bind }) => (
      <>
        <TextField label="Name" required {...bind("name")} />
        <div class="grid">
          <PoolPicker {...bind("pool")} />
          <NetworkPicker project="default" blank="None" {...bind("network")} />
        </div>
        <Checkbox
          label="Restricted"
          hint="Rejects the keys and devices that give access to the hosts."
          {...bind("restricted")}
        />
      </>
    ),
    steps: ({ name, pool, network, restricted }) => [
      {
        command: lxc("project create", [name], { config: restricted && "restricted=true" }),
        request: {
          method: "POST",
          url: "/1.0/projects",
          body: { name, config: restricted ? { restricted: "true" } : {} },
        },
      },
      ...Object.entries(defaultDevices(pool, network)).map(
        ([device, keys]): Step => ({
          command: lxc(
            "profile device add default",
            [device, keys.type ?? "", ...assignments(without(keys, "type"))],
            { project: name },
          ),
          request: {
            method: "PATCH",
            url: url("/1.0/profiles/default", { project: name }),
            body: { devices: { [device]: keys } },
          },
        }),
      ),
    ],
  };
