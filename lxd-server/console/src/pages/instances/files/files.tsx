// The tab with the files of an instance.

import type { JSX } from "preact";
import { ActionButton } from "../../../actions/dialog";
import { hasStatus } from "../../../api/client";
import type { Instance } from "../../../api/types";
import { explain } from "../../../lib/failure";
import { date, matches, messageOf } from "../../../lib/format";
import { url } from "../../../lib/url";
import type { InstanceName } from "../../../state/instances";
import { useQuery } from "../../../state/query";
import { navigate, useParam } from "../../../state/route";
import { Button } from "../../../ui/button";
import { Failure } from "../../../ui/failure";
import { Search } from "../../../ui/fields";
import { Icon } from "../../../ui/icon";
import { Card } from "../../../ui/layout";
import { instancePage } from "../../../ui/links";
import { Empty, Loaded, Notice } from "../../../ui/status";
import { type Column, Pager, pageStart, Table } from "../../../ui/table";
import { notify } from "../../../ui/toasts";
import { NotRunning } from "../consoles";
import { useFilter } from "../filters";
import {
  describe,
  type Entry,
  type Folder,
  fileUrl,
  readEntries,
  readFolder,
  resolve,
} from "./access";
import { createFolder, download, remove, upload } from "./actions";
import { childOf, partsOf, pathOf, plainError } from "./paths";

/** Each entry of a page needs a request. */
const PAGE_SIZE = 50;
/** Reads of files also cause events, which must not cause further reads. */
const CHANGES = /^instance-(file-pushed|file-deleted|started|stopped|restored)$/;

export function Files({ instance }: { instance: Instance }): JSX.Element {
  const needsAgent = instance.type === "virtual-machine";
  return needsAgent && instance.status !== "Running" ? (
    <NotRunning />
  ) : (
    <Browser instance={instance} />
  );
}

function Browser({ instance: { name, project } }: { instance: InstanceName }): JSX.Element {
  const instance = { name, project };
  const parts = partsOf(useParam("path").value);
  const path = pathOf(parts);
  const result = useQuery<Folder>(fileUrl(instance, path), {
    on: CHANGES,
    fresh: true,
    load: async () => ({ data: await readFolder(instance, path) }),
  });
  const { data: folder, error } = result;

  return (
    <Card>
      <div class="row">
        <nav class="row file-name" aria-label="Folder">
          <a href={pageOf(instance, "/")}>Root</a>
          {parts.map((part, depth) => {
            const parent = pathOf(parts.slice(0, depth + 1));
            return (
              <a key={parent} href={pageOf(instance, parent)}>
                / {part}
              </a>
            );
          })}
        </nav>
        {folder && (
          <div class="row push">
            <ActionButton label="New folder" action={createFolder(folder)} />
            <ActionButton look="primary" action={upload(folder)} />
          </div>
        )}
      </div>
      {!folder && hasStatus(error, 400, 404) ? (
        <Notice tone="warning">
          <Failure error={plainError(messageOf(error))} advice="Open one of the folders above." />
        </Notice>
      ) : (
        <Loaded result={result}>{(loaded) => <Listing key={path} folder={loaded} />}</Loaded>
      )}
    </Card>
  );
}

function Listing({ folder }: { folder: Folder }): JSX.Element {
  const search = useFilter("search");
  const page = useParam("page");
  const found = folder.names.filter((name) => matches(name, search.value));
  const start = pageStart(page.value, PAGE_SIZE, found.length);
  const shown = found.slice(start, start + PAGE_SIZE);
  const result = useQuery<Entry[]>(
    url(fileUrl(folder.instance, folder.path), { names: `/${shown.join("/")}` }),
    {
      on: CHANGES,
      every: 60,
      load: async () => ({ data: await readEntries(folder, shown) }),
    },
  );

  if (folder.names.length === 0) {
    return <Empty icon="folder" title="This folder is empty" />;
  }

  // Folders only come first if the types of all entries are known.
  const rank = (entry: Entry): number =>
    Number(found.length <= PAGE_SIZE && entry.attributes?.type !== "directory");
  return (
    <>
      <div class="row">
        <Search label="Search this folder" {...search} />
      </div>
      <Loaded result={result}>
        {(entries) => (
          <Table
            label="Files"
            rows={[...entries].sort((a, b) => rank(a) - rank(b))}
            rowKey={({ name }) => name}
            pageSize={PAGE_SIZE}
            columns={columnsOf(folder)}
            empty={<Empty icon="folder" title="No files match" />}
          />
        )}
      </Loaded>
      <Pager total={found.length} size={PAGE_SIZE} {...page} />
    </>
  );
}

function columnsOf(folder: Folder): Column<Entry>[] {
  const buttons = ({ name, attributes }: Entry): JSX.Element => (
    <>
      {attributes?.type === "file" && <ActionButton action={download(folder, name)} />}
      {attributes && <ActionButton look="danger" action={remove(folder, name, attributes)} />}
    </>
  );

  return [
    { title: "Name", cell: (entry) => <Name folder={folder} entry={entry} /> },
    { title: "Modified", cell: ({ attributes }) => date(attributes?.modifiedAt), kind: "detail" },
    {
      title: "Owner and mode",
      cell: ({ attributes: one }) =>
        one ? <code>{`${one.uid}:${one.gid} ${one.mode}`}</code> : "",
      kind: "detail",
    },
    { title: "Actions", cell: buttons, kind: "actions" },
  ];
}

function Name({
  folder,
  entry: { name, attributes },
}: {
  folder: Folder;
  entry: Entry;
}): JSX.Element {
  const path = childOf(folder.path, name);
  switch (attributes?.type) {
    case "directory":
      return (
        <a class="file-name" href={pageOf(folder.instance, path)}>
          <Icon name="folder" />
          <span>{name}</span>
        </a>
      );
    case "symlink":
      return (
        <span class="file-name">
          <Icon name="link" />
          <Button look="link" onClick={() => follow(folder.instance, path)}>
            {name}
          </Button>
          <span class="tag">link</span>
        </span>
      );
    default:
      return (
        <span class="file-name">
          <Icon name="file" />
          <span>{name}</span>
          {!attributes && <span class="tag">unreadable</span>}
        </span>
      );
  }
}

/** Opens the folder to which a link leads, or shows the file in its folder. */
async function follow(instance: InstanceName, link: string): Promise<void> {
  try {
    const target = await resolve(instance, link);
    const isFolder = (await describe(instance, target))?.type === "directory";
    const parts = partsOf(target);
    const search = isFolder ? undefined : parts.pop();
    navigate(url(pageOf(instance, pathOf(parts)), { search }));
  } catch (error) {
    notify("warning", `The link ${link} cannot be followed: ${explain(messageOf(error)).sentence}`);
  }
}

function pageOf(instance: InstanceName, path: string): string {
  return url(instancePage(instance, "files"), { path: path !== "/" && path });
}
