// The project whose objects a page shows.

import type { JSX } from "preact";
import type { Project } from "../../api/types";
import { isOn } from "../../editor/document";
import { url } from "../../lib/url";
import { names, useProjects } from "../../state/lists";
import { useQuery } from "../../state/query";
import { can, withRights } from "../../state/rights";
import { navigate, useRoute } from "../../state/route";
import { caller } from "../../state/session";
import { Select } from "../../ui/fields";

/** Returns the project of the URL, or else one that the caller can see. */
export function useChosenProject(): string {
  const available = names(useProjects());
  const fallback = available.includes("default") ? "default" : (available[0] ?? "default");
  return useRoute().params.get("project") ?? fallback;
}

/** Returns the owner of the objects that a project sees. Without the feature, that is `default`. */
export function ownerOf(name: string, feature: string, projects: Project[] = []): string {
  const config = projects.find((project) => project.name === name)?.config;
  return config && !isOn(config[feature]) ? "default" : name;
}

export function useOwner(project: string, feature: string | undefined): string {
  const projects = useProjects().data;
  return feature ? ownerOf(project, feature, projects) : project;
}

/** Returns whether the caller has an entitlement, if one is needed, on a project or else on the server. */
export function useMayCreate(project: string, entitlement: string | undefined): boolean {
  const { data } = useQuery<Project[]>(
    project && entitlement ? withRights("/1.0/projects?recursion=1", [entitlement]) : false,
    { on: /^project-/ },
  );
  const holder = project ? data?.find(({ name }) => name === project) : caller().server;
  return entitlement === undefined || can(holder, entitlement);
}

export function ProjectSelect({ project }: { project: string }): JSX.Element | null {
  const projects = names(useProjects());
  const search = useRoute().params.get("search") ?? "";

  return projects.length > 1 ? (
    <Select
      label="Project"
      options={projects}
      value={project}
      onChange={(chosen) => navigate(url(location.pathname, { project: chosen, search }))}
    />
  ) : null;
}
