import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { ActionButton } from "../../actions/dialog";
import { bytes, count } from "../../lib/format";
import { instanceKey, type ListedInstance, useInstances } from "../../state/instances";
import { isClustered, useHosts } from "../../state/lists";
import { can } from "../../state/rights";
import { useParam } from "../../state/route";
import { Card, Page } from "../../ui/layout";
import { instancePage } from "../../ui/links";
import { Empty, Loaded } from "../../ui/status";
import { type Column, Table } from "../../ui/table";
import { ProtectButton, useSurvivalColumn } from "../protection/column";
import { isDeletable, isMovable, move, PowerButtons, remove, selecting } from "./actions";
import { addressesOf, typeOf } from "./facts";
import { FilterBar, passes, useFilter, useFilters } from "./filters";
import { LaunchButton } from "./launch";
import { createSnapshot } from "./snapshots";
import { InstanceStatus } from "./state";

const ACTIONS = ["can_update_state", "can_delete", "can_edit", "can_manage_snapshots"];

export function InstancesPage(): JSX.Element {
  const result = useInstances();
  const filters = useFilters();
  const order = useFilter("sort");
  const page = useParam("page");
  const [selection, setSelection] = useState(new Set<string>());

  const survival = useSurvivalColumn();

  const all = result.data ?? [];
  const rows = all.filter((one) => passes(one, filters));
  // Actions never affect instances that the filters hide.
  const selected = rows.filter((one) => selection.has(instanceKey(one)));
  const mayAct = all.some((one) => ACTIONS.some((action) => can(one, action)));

  return (
    <Page
      title="Instances"
      summary="Containers and virtual machines."
      actions={<LaunchButton project={filters.project.value} />}
    >
      <Card>
        <Loaded result={result}>
          {() =>
            all.length === 0 ? (
              <Empty icon="instance" title="No instances yet">
                Containers and virtual machines appear here as soon as they are launched.
              </Empty>
            ) : (
              <>
                <FilterBar filters={filters} />
                <div class="row selection">
                  <span class="muted" role="status">
                    {selected.length > 0
                      ? `${selected.length} selected`
                      : count(rows.length, "instance")}
                  </span>
                  <SelectionButtons instances={selected} />
                </div>
                <Table
                  label="Instances"
                  rows={rows}
                  rowKey={instanceKey}
                  sortBy="Name"
                  order={order}
                  page={page}
                  columns={[...columns(all.some((one) => one.project !== "default")), survival]}
                  selection={mayAct ? { value: selection, onChange: setSelection } : undefined}
                  empty={
                    <Empty icon="instance" title="No instances match">
                      Change the filters, or search by name, description, type or address.
                    </Empty>
                  }
                />
              </>
            )
          }
        </Loaded>
      </Card>
    </Page>
  );
}

/** Offers the actions that apply to at least one of the instances. */
function SelectionButtons({ instances }: { instances: ListedInstance[] }): JSX.Element {
  const movable = useHosts().length > 1 ? instances.filter(isMovable) : [];
  const deletable = instances.filter(isDeletable);
  const withSnapshots = instances.filter(
    (one) => can(one, "can_manage_snapshots") && one.status !== "Error",
  );

  return (
    <>
      <PowerButtons instances={instances} />
      {withSnapshots.length > 0 && (
        <ActionButton
          label="Snapshot"
          action={selecting(
            instances,
            "It has an error, or you may not take snapshots of it.",
            createSnapshot(withSnapshots),
          )}
        />
      )}
      {movable.length > 0 && (
        <ActionButton
          action={selecting(
            instances,
            "It is on this member already, has an error, or you may not edit it.",
            move(...movable),
          )}
        />
      )}
      <ProtectButton instances={instances} />
      {deletable.length > 0 && (
        <ActionButton
          look="danger"
          action={selecting(
            instances,
            "It is not stopped, or you may not delete it.",
            remove(deletable),
          )}
        />
      )}
    </>
  );
}

function columns(hasProjects: boolean): (Column<ListedInstance> | false)[] {
  return [
    {
      title: "Name",
      text: (one) => one.name,
      cell: (one) => (
        <>
          <a href={instancePage(one)}>{one.name}</a>
          <small>{one.description}</small>
        </>
      ),
    },
    {
      title: "Status",
      text: (one) => one.status,
      cell: (one) => <InstanceStatus instance={one} />,
    },
    hasProjects && { title: "Project", text: (one) => one.project },
    { title: "Type", text: typeOf, kind: "detail" },
    { title: "Address", text: (one) => addressesOf(one)[0] ?? "", kind: "detail" },
    {
      title: "Memory",
      text: ({ state }) => state?.memory.usage ?? 0,
      cell: ({ state }) => (state && state.memory.usage > 0 ? bytes(state.memory.usage) : ""),
      kind: "detail",
    },
    isClustered() && { title: "Member", text: (one) => one.location, kind: "detail" },
  ];
}
