import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ActionButton } from "../../actions/dialog";
import { everywhere } from "../../api/client";
import type { Backup, Instance } from "../../api/types";
import { bytes, date, matches } from "../../lib/format";
import { path } from "../../lib/url";
import { instanceKey } from "../../state/instances";
import { names, useProject, useTargets } from "../../state/lists";
import { mapResult, type Result, useQuery } from "../../state/query";
import { can, canAdminister } from "../../state/rights";
import { Failure } from "../../ui/failure";
import { Search } from "../../ui/fields";
import { Card, Page } from "../../ui/layout";
import { Busy, Empty, Loaded, Notice } from "../../ui/status";
import { Table } from "../../ui/table";
import { PROTECTION_TABS } from "../tabs";
import { backUp, deleteBackup, restoreBackup, type StoredBackup, targetUrl } from "./actions";
import { subjectName } from "./verdict";

/** The backups in one target. */
interface Listing extends Result<StoredBackup[]> {
  target: string;
}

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

/** Returns the backups in a target. */
export function useBackups(target: string): Result<StoredBackup[]> {
  const result = useQuery<Backup[]>(everywhere(targetUrl({ target }, "backups")), {
    on: /^offsite-/,
    every: 300,
  });
  return mapResult(result, (all) => all.map((backup) => ({ ...backup, target })));
}

/** Lists the backups of all targets, or only those of one instance. */
export function Backups({ instance }: { instance?: Instance }): JSX.Element {
  const targets = useTargets();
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
    <Listings targets={names(targets)}>
      {(listings) => <BackupList listings={listings} instance={instance} />}
    </Listings>
  );
}

interface ListingsProps {
  targets: string[];
  children: (listings: Listing[]) => JSX.Element;
}

/** Reads each target with a separate query, so that a slow or failing one does not hide the others. */
function Listings({ targets: [target = "", ...others], children }: ListingsProps): JSX.Element {
  const first = { ...useBackups(target), target };
  return others.length > 0 ? (
    <Listings targets={others}>{(rest) => children([first, ...rest])}</Listings>
  ) : (
    children([first])
  );
}

function BackupList({
  listings,
  instance,
}: {
  listings: Listing[];
  instance?: Instance;
}): JSX.Element {
  const [search, setSearch] = useState("");
  const isShown = (one: StoredBackup): boolean =>
    instance
      ? one.type === "instance" && instanceKey(one.current ?? one) === instanceKey(instance)
      : matches(`${subjectName(one)} ${one.current?.name ?? ""} ${one.target}`, search);
  const backups = listings
    .flatMap(({ data }) => data?.filter(isShown) ?? [])
    .sort((one, other) => Date.parse(other.created_at) - Date.parse(one.created_at));
  const isComplete = listings.every(({ data }) => data);

  return (
    <Card>
      <div class="row between toolbar">
        {!instance && <Search label="Search backups" value={search} onChange={setSearch} />}
        {instance && can(instance, "can_manage_backups") && (
          <ActionButton
            look="primary"
            label="Back up now"
            action={backUp(instance, (backups[0] ?? listings[0])?.target ?? "")}
          />
        )}
      </div>
      {listings.map((listing) => (
        <Gap key={listing.target} {...listing} />
      ))}
      {(isComplete || backups.length > 0) && <BackupTable backups={backups} />}
    </Card>
  );
}

/** Shows why the backups of a target are missing or outdated. */
function Gap({ target, data, error }: Listing): JSX.Element | null {
  if (!error) {
    return data ? null : <Busy>Loading the backups in {target}…</Busy>;
  }
  return (
    <Notice tone="bad">
      The backups in <a href={path`/ui/targets/${target}`}>{target}</a> cannot be listed.
      <Failure error={error} advice="Check the server and the login of the target." />
    </Notice>
  );
}

function BackupTable({ backups }: { backups: StoredBackup[] }): JSX.Element {
  return (
    <Table
      label="Backups"
      rows={backups}
      rowKey={({ target, id }) => `${target}/${id}`}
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
        { title: "Target", text: ({ target }) => target },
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
  );
}

function BackupButtons({ backup }: { backup: StoredBackup }): JSX.Element {
  const mayRestore = can(useProject(backup.project), "operator") && backup.type !== "database";
  return (
    <>
      {mayRestore && (
        <>
          <a class="button" href={path`/ui/backups/${backup.target}/${backup.id}`}>
            Browse
          </a>
          <ActionButton action={restoreBackup(backup)} />
        </>
      )}
      {canAdminister() && <ActionButton look="danger" action={deleteBackup(backup)} />}
    </>
  );
}
