// The instances of a placement group.

import type { JSX } from "preact";
import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import type { PlacementGroup } from "../../../api/types";
import { url } from "../../../lib/url";
import { type ListedInstance, useInstances } from "../../../state/instances";
import { isClustered } from "../../../state/lists";
import { mapResult } from "../../../state/query";
import { can } from "../../../state/rights";
import { Select } from "../../../ui/fields";
import { Card } from "../../../ui/layout";
import { InstanceLink, MemberLink } from "../../../ui/links";
import { Empty, Loaded, Notice, Status } from "../../../ui/status";
import { Table } from "../../../ui/table";
import { setKeys, withPreview } from "../../instances/resources/change";
import type { CardsProps } from "../kind";

const KEY = "placement.group";

export function InstancesCard({ item, project }: CardsProps<PlacementGroup>): JSX.Element {
  const group = item.name;
  const result = mapResult(useInstances(), (all) => all.filter((one) => one.project === project));
  const others = result.data?.filter((one) => groupOf(one) !== group && can(one, "can_edit")) ?? [];

  const button = (instance: ListedInstance): JSX.Element | false =>
    instance.config[KEY] ? (
      can(instance, "can_edit") && <ActionButton action={remove(group, instance)} />
    ) : (
      <a href={url("/ui/profiles", { project })}>From a profile</a>
    );

  return (
    <Card
      title="Instances"
      actions={
        others.length > 0 && <ActionButton label="Add instance" action={add(group, others)} />
      }
    >
      <Loaded result={result}>
        {(instances) => (
          <Table
            label="Instances"
            rows={instances.filter((one) => groupOf(one) === group)}
            rowKey={({ name }) => name}
            sortBy="Name"
            empty={
              <Empty icon="instance" title="No instances">
                Choose this group when you{" "}
                <a href={url("/ui/instances", { project })}>launch an instance</a>, so that its rule
                decides the member.
              </Empty>
            }
            columns={[
              {
                title: "Name",
                text: ({ name }) => name,
                cell: (instance) => <InstanceLink instance={instance} />,
              },
              { title: "Status", cell: ({ status }) => <Status status={status} />, kind: "detail" },
              isClustered() && {
                title: "Member",
                text: ({ location }) => location,
                cell: ({ location }) => <MemberLink name={location} />,
              },
              { title: "Actions", cell: button, kind: "actions" },
            ]}
          />
        )}
      </Loaded>
      <small>
        Changing the group or its instances moves nothing. Move an instance on its page, or repair
        all groups with <code>lxc cluster rebalance</code>.
      </small>
    </Card>
  );
}

function groupOf({ expanded_config }: ListedInstance): string {
  return expanded_config?.[KEY] ?? "";
}

function add(group: string, instances: ListedInstance[]): Action<{ name: string }> {
  const find = (name: string): ListedInstance | undefined =>
    instances.find((one) => one.name === name);

  return withPreview({
    title: `Add an instance to ${group}`,
    verb: "Add",
    description: "The instance stays on its member.",
    initial: { name: "" },
    form: ({ values, bind }) => {
      const instance = find(values.name);
      const former = instance && groupOf(instance);
      return (
        <>
          <Select
            label="Instance"
            options={instances.map(({ name }) => name)}
            about={/placement group/i}
            {...bind("name")}
          />
          {former && <Notice tone="warning">It then leaves the group {former}.</Notice>}
        </>
      );
    },
    steps: ({ name }) => {
      const instance = find(name);
      return instance ? [setKeys(instance, { [KEY]: group })] : [];
    },
  });
}

function remove(group: string, instance: ListedInstance): Action {
  return withPreview({
    title: `Remove ${instance.name} from ${group}`,
    verb: "Remove",
    description: "The instance stays on its member.",
    initial: {},
    steps: () => [setKeys(instance, { [KEY]: "" })],
  });
}
