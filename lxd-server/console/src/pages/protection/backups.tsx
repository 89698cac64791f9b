import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ActionButton } from "../../actions/dialog";
import { everywhere } from "../../api/client";
import type { Backup, Instance } from "../../api/types";
import { bytes, date, matches } from "../../lib/format";
import { path } from "../../lib/url";
import { instanceKey } from "../../state/instances";
import { useProject, useTargets } from "../../state/lists";
import { mapResult, type Result, useQuery } from "../../state/query";
import { can } from "../../state/rights";
import { Search } from "../../ui/fields";
import { Card, Page } from "../../ui/layout";
import { TargetPicker } from "../../ui/pickers";
import { Empty, Loaded } from "../../ui/status";
import { Table } from "../../ui/table";
import { PROTECTION_TABS } from "../tabs";
import { backUp, restoreBackup, type StoredBackup, targetUrl } from "./actions";
import { subjectName } from "./verdict";

export function BackupsPage(): JSX.Element {
  return (
    <Page
      title="Backups"
      summary="Restore single files, volumes or whole instances."
      tabs={PROTECTION_TABS}
    >
      <Backups />
    </Page>
  );
}

/** Returns the backups in a target, newest first. */
export function useBackups(target: string): Result<StoredBackup[]> {
  const result = useQuery<Backup[]>(target !== "" && everywhere(targetUrl({ target }, "backups")), {
    on: /^offsite-/,
    every: 300,
  });
  return mapResult(result, (all) => all.map((backup) => ({ ...backup, target })).reverse());
}

/** Lists all backups, or those of one instance. */
export function Backups({ instance }: { instance?: Instance }): JSX.Element {
  const targets = useTargets();
  const [target, setTarget] = useState("");
  const [search, setSearch] = useState("");
  const backups = useBackups(target);

  const isShown = (one: Backup): boolean =>
    instance
      ? one.type === "instance" && instanceKey(one.current ?? one) === instanceKey(instance)
      : matches(`${subjectName(one)} ${one.current?.name ?? ""}`, search);

  if (!targets.data?.length) {
    return (
      <Card>
        <Loaded result={targets}>
          {() => (
            <Empty icon="shield" title="No backup targets yet">
              Backups are stored outside the cluster, in a <a href="/ui/targets">backup target</a>.
            </Empty>
          )}
        </Loaded>
      </Card>
    );
  }

  return (
    <Card>
      <div class="row between toolbar">
        {!instance && <Search label="Search backups" value={search} onChange={setSearch} />}
        <TargetPicker value={target} onChange={setTarget} />
        {instance && can(instance, "can_manage_backups") && (
          <ActionButton look="primary" label="Back up now" action={backUp(instance, target)} />
        )}
      </div>
      <Loaded result={backups}>
        {(all) => (
          <Table
            label="Backups"
            rows={all.filter(isShown)}
            rowKey={({ id }) => id}
            empty={
              <Empty icon="shield" title="No backups found">
                A <a href="/ui/policies">policy</a> creates them on a schedule.
              </Empty>
            }
            columns={[
              {
                title: "Name",
                text: subjectName,
                cell: (one) => (
                  <>
                    {subjectName(one)}
                    {one.current && <small>Now {subjectName(one.current)}</small>}
                    <p class="outdated">{one.warning}</p>
                  </>
                ),
              },
              {
                title: "Created",
                text: (one) => one.created_at,
                cell: (one) => date(one.created_at),
              },
              {
                title: "Size",
                text: (one) => one.size,
                cell: (one) => bytes(one.size),
                kind: "detail",
              },
              {
                title: "Origin",
                text: (one) => (one.scheduled ? "Schedule" : "Manual"),
                kind: "detail",
              },
              { title: "Actions", cell: (one) => <BackupButtons backup={one} />, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

function BackupButtons({ backup }: { backup: StoredBackup }): JSX.Element | null {
  if (!can(useProject(backup.project), "operator") || backup.type === "database") {
    return null;
  }
  return (
    <>
      <a class="button" href={path`/ui/backups/${backup.target}/${backup.id}`}>
        Browse
      </a>
      <ActionButton action={restoreBackup(backup)} />
    </>
  );
}
