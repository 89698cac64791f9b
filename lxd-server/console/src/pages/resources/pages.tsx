// The list of a kind of object, and the page of one object.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { Editor } from "../../editor/editor";
import { lxc } from "../../lib/command";
import { matches } from "../../lib/format";
import { url } from "../../lib/url";
import { useHosts, useProjects } from "../../state/lists";
import { can } from "../../state/rights";
import { navigate, useParam, useRoute } from "../../state/route";
import { Search, Select } from "../../ui/fields";
import { Card, Facts, NotFound, Page } from "../../ui/layout";
import { objectName } from "../../ui/links";
import { Empty, Loaded, Notice } from "../../ui/status";
import { type Column, contents, Table } from "../../ui/table";
import type { Item, Kind } from "./kind";
import { ProjectSelect, useChosenProject, useMayCreate, useOwner } from "./scope";

const USERS_MAX = 8;

interface Scope<T> {
  kind: Kind<T>;
  /** Empty unless the kind belongs to projects. */
  project: string;
}

export function Resource<T extends Item>({ kind }: { kind: Kind<T> }): JSX.Element {
  const [, ...id] = useRoute().segments;
  const projects = useProjects();
  const chosen = useChosenProject();
  const project = kind.feature || kind.isInEachProject ? chosen : "";

  return (
    <Loaded result={{ ...projects, error: !projects.data && projects.error }}>
      {() =>
        id.length > 0 ? (
          <Lookup kind={kind} project={project} id={id} />
        ) : (
          <List kind={kind} project={project} />
        )
      }
    </Loaded>
  );
}

function List<T extends Item>({ kind, project }: Scope<T>): JSX.Element {
  const result = kind.useList(project);
  const owner = useOwner(project, kind.feature);
  const mayCreate = useMayCreate(owner, kind.createEntitlement);
  const search = useParam("search");

  // An abbreviation such as DNS keeps its case.
  const plural = kind.title.replace(/^[A-Z](?![A-Z])/, (letter) => letter.toLowerCase());
  const pageOf = (item: T): string =>
    url(`/ui/${kind.section}/${idOf(kind, item).map(encodeURIComponent).join("/")}`, { project });
  const columns: Column<T>[] = [
    {
      title: "Name",
      text: kind.name,
      cell: (item) => (
        <>
          <a href={pageOf(item)}>{kind.name(item)}</a>
          <small class="lines">{item.description}</small>
        </>
      ),
    },
    ...kind.columns,
  ];
  const isFound = (item: T): boolean =>
    matches([item.description, ...columns.map(({ text }) => text?.(item))].join(" "), search.value);

  return (
    <Page
      title={kind.title}
      summary={kind.summary}
      tabs={kind.tabs}
      actions={mayCreate && <kind.Create project={owner} />}
    >
      {owner !== project && (
        <Notice tone="neutral">
          The project {project} uses the {plural} of the project default. Changes affect all
          projects that share them.
        </Notice>
      )}
      {kind.Prerequisite && <kind.Prerequisite project={project} />}
      <Card>
        <div class="row toolbar">
          {Boolean(result.data?.length) && <Search label={`Search ${plural}`} {...search} />}
          {project && <ProjectSelect project={project} />}
        </div>
        <Loaded result={result}>
          {(items) => (
            <Table
              label={kind.title}
              rows={items.filter(isFound)}
              rowKey={pageOf}
              sortBy="Name"
              columns={columns}
              empty={
                items.length > 0 ? (
                  <Empty icon={kind.icon} title={`No ${plural} match`} />
                ) : (
                  <Empty icon={kind.icon} title={`No ${plural} yet`}>
                    {kind.advice}
                  </Empty>
                )
              }
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function Lookup<T extends Item>({ kind, project, id }: Scope<T> & { id: string[] }): JSX.Element {
  const result = kind.useList(project);
  const item = result.data?.find((one) => idOf(kind, one).join("/") === id.join("/"));
  return (
    <Loaded result={result}>
      {() => (item ? <Detail kind={kind} project={project} item={item} /> : <NotFound />)}
    </Loaded>
  );
}

function Detail<T extends Item>({ kind, project, item }: Scope<T> & { item: T }): JSX.Element {
  const owner = useOwner(project, kind.feature);
  const hosts = useHosts().map((member) => member.server_name);
  const target = useRoute().params.get("target") ?? "";
  const command = kind.command(item);
  const facts = Object.fromEntries(
    kind.columns.map((column) => [column.title, contents(column, item)]),
  );
  const mayDelete = can(item, "can_delete") && !kind.isPermanent?.(item);

  return (
    <Page
      title={kind.name(item)}
      status={
        project && (
          <span class="tag">
            Project {owner}
            {owner !== project && `, shared with ${project}`}
          </span>
        )
      }
      parent={{ label: kind.title, href: url(`/ui/${kind.section}`, { project }) }}
      actions={
        mayDelete && (
          <ActionButton look="danger" action={deletion({ kind, project: owner }, item)} />
        )
      }
    >
      <Card>
        <Facts facts={{ ...facts, "Used by": item.used_by ? usersOf(item.used_by) : false }} />
        {kind.Details && <kind.Details item={item} />}
      </Card>
      {kind.Cards && <kind.Cards item={item} project={project} />}
      {hosts.length > 0 && kind.hasMemberKeys?.(item) && (
        <div class="row toolbar">
          <Select
            label="Configuration of"
            blank="All members"
            options={hosts}
            value={target}
            onChange={(chosen) => navigate(url(location.pathname, { project, target: chosen }))}
          />
        </div>
      )}
      <Editor
        url={url(kind.url(item), { project, target })}
        fields={kind.fields}
        command={{ ...command, flags: { target, ...command.flags, project } }}
        readOnly={!can(item, "can_edit")}
        form={(props) => kind.form(props, item)}
      />
    </Page>
  );
}

function deletion<T>({ kind, project }: Scope<T>, item: T): Action {
  const { noun, operands, flags } = kind.command(item);
  const subject = `${kind.noun} ${(kind.fullName ?? kind.name)(item)}`;
  return {
    title: `Delete ${subject}`,
    verb: "Delete",
    initial: {},
    next: url(`/ui/${kind.section}`, { project }),
    destroys: () =>
      `This deletes the ${subject}${project && ` of the project ${project}`}. ${kind.loss ?? ""}`,
    steps: () => [
      {
        command: lxc(`${noun} ${kind.deleteVerb ?? "delete"}`, operands, { ...flags, project }),
        request: { method: "DELETE", url: url(kind.url(item), { project }) },
      },
    ],
  };
}

function idOf<T>(kind: Kind<T>, item: T): string[] {
  return kind.id?.(item) ?? [kind.name(item)];
}

function usersOf(sources: string[]): string {
  const first = sources.slice(0, USERS_MAX).map(objectName).join(", ");
  return sources.length > USERS_MAX ? `${first} and ${sources.length - USERS_MAX} more` : first;
}
