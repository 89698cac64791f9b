// The files of a backup.

import type { JSX } from "preact";
import { ActionButton } from "../../actions/dialog";
import type { File } from "../../api/types";
import { bytes, date } from "../../lib/format";
import { url } from "../../lib/url";
import { useProject } from "../../state/lists";
import { useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { useRoute } from "../../state/route";
import { Icon } from "../../ui/icon";
import { Card, NotFound, Page } from "../../ui/layout";
import { Empty, Loaded } from "../../ui/status";
import { Table } from "../../ui/table";
import { restoreBackup, type StoredBackup, targetUrl } from "./actions";
import { useBackups } from "./backups";
import { baseName, listFiles, modeOf } from "./contents";
import { download, restoreFile } from "./files";
import { subjectName } from "./verdict";

export function BackupPage({ target, id }: { target: string; id: string }): JSX.Element {
  const result = useBackups(target);
  const backup = result.data?.find((one) => one.id === id);
  const project = useProject(backup?.project ?? "");
  if (!backup) {
    return <Loaded result={result}>{() => <NotFound />}</Loaded>;
  }

  return (
    <Page
      title={`Backup of ${subjectName(backup)}`}
      summary={`${date(backup.created_at)} · ${bytes(backup.size)} · ${target}`}
      parent={{ label: "Backups", href: "/ui/backups" }}
      actions={
        can(project, "operator") && (
          <ActionButton
            look="primary"
            label={`Restore ${backup.type}`}
            action={restoreBackup(backup)}
          />
        )
      }
    >
      <Directory backup={backup} />
    </Page>
  );
}

function Directory({ backup }: { backup: StoredBackup }): JSX.Element {
  const path = useRoute().params.get("path") ?? "/";
  const parts = path.split("/").filter(Boolean);
  const files = useQuery<File[]>(url(targetUrl(backup, "files"), { id: backup.id, path }), {
    every: 3600,
    load: () => listFiles(backup, path),
  });

  const buttons = (file: File): JSX.Element | false =>
    (file.type === "file" || file.type === "directory") && (
      <>
        <ActionButton action={restoreFile(backup, file)} />
        <ActionButton action={download(backup, file)} />
      </>
    );

  return (
    <Card>
      <nav class="row" aria-label="Directory">
        <a href={pageOf("/")}>Root</a>
        {parts
          .map((_, depth) => `/${parts.slice(0, depth + 1).join("/")}`)
          .map((parent) => (
            <a key={parent} href={pageOf(parent)}>
              / {baseName(parent)}
            </a>
          ))}
      </nav>
      <Loaded result={files}>
        {(all) => (
          <Table
            key={path}
            label="Files"
            rows={all}
            rowKey={(file) => file.path}
            sortBy="Name"
            pageSize={200}
            empty={<Empty icon="folder" title="This directory is empty" />}
            columns={[
              {
                title: "Name",
                text: (file) => `${Number(file.type !== "directory")} ${file.path}`,
                cell: nameOf,
              },
              {
                title: "Size",
                text: (file) => file.size,
                cell: (file) => (file.type === "file" ? bytes(file.size) : ""),
                kind: "detail",
              },
              {
                title: "Modified",
                text: (file) => file.modified_at,
                cell: (file) => date(file.modified_at),
                kind: "detail",
              },
              {
                title: "Owner and mode",
                cell: (file) => (
                  <code>
                    {file.uid}:{file.gid} {modeOf(file)}
                  </code>
                ),
                kind: "detail",
              },
              { title: "Actions", cell: buttons, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function pageOf(path: string): string {
  return url(location.pathname, { path });
}

function nameOf({ type, path }: File): JSX.Element {
  if (type === "directory") {
    return (
      <a class="row" href={pageOf(path)}>
        <Icon name="folder" />
        {baseName(path)}
      </a>
    );
  }
  return (
    <span class="row">
      <Icon name="file" />
      {baseName(path)}
      {type !== "file" && <span class="tag">{type}</span>}
    </span>
  );
}
