// Projects and their profiles.

import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { Profile, Project } from "../../api/types";
import { isOn } from "../../editor/document";
import { StandardForm } from "../../editor/form";
import { lxc } from "../../lib/command";
import { path, url } from "../../lib/url";
import { useProfiles, useProjects } from "../../state/lists";
import { TextField } from "../../ui/fields";
import { type Kind, USED_BY } from "./kind";
import { CreateProjectButton } from "./new-project";
import { SavedKeys } from "./saved-keys";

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
  Details: SavedKeys,
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "project" }} />,
  isPermanent: ({ name }) => name === "default",
  createEntitlement: "can_create_projects",
  Create: CreateProjectButton,
};

function createProfile(project: string): Action<{ name: string }> {
  return {
    title: "Create a profile",
    verb: "Create",
    initial: { name: "" },
    form: ({ bind }) => <TextField label="Name" required {...bind("name")} />,
    steps: ({ name }) => [
      {
        command: lxc("profile create", [name], { project }),
        request: checked({
          method: "POST",
          url: url("/1.0/profiles", { project }),
          body: { name },
        }),
      },
    ],
  };
}
