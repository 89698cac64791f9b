// The list of placement groups, and the page of one.

import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { checked } from "../../../api/routes";
import type { PlacementGroup } from "../../../api/types";
import { StandardForm } from "../../../editor/form";
import { assignments, lxc } from "../../../lib/command";
import { path, url } from "../../../lib/url";
import { usePlacementGroups } from "../../../state/lists";
import { TextField } from "../../../ui/fields";
import { CLUSTER_TABS } from "../../tabs";
import { type Kind, USED_BY } from "../kind";
import { InstancesCard } from "./instances";
import { configOf, describeRule, NEW_RULE, type Rule, RuleFields } from "./rule";

export const placementGroups: Kind<PlacementGroup> = {
  section: "placement-groups",
  title: "Placement groups",
  noun: "placement group",
  icon: "grid",
  tabs: CLUSTER_TABS,
  isInEachProject: true,
  summary: "A placement group keeps instances on different members, or on the same one.",
  advice: "Spread the instances of a service, so that one failure does not stop all of them.",
  useList: usePlacementGroups,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/placement-groups/${name}`,
  command: ({ name }) => ({ noun: "placement-group", operands: [name] }),
  columns: [{ title: "Rule", text: ({ config }) => describeRule(config) }, USED_BY],
  Cards: InstancesCard,
  fields: ["description", "config"],
  form: (props) => <StandardForm {...props} table={{ object: "placement-group" }} />,
  createEntitlement: "can_create_placement_groups",
  Create: ({ project }) => (
    <ActionButton look="primary" label="Create placement group" action={create(project)} />
  ),
};

function create(project: string): Action<Rule & { name: string }> {
  return {
    title: "Create a placement group",
    verb: "Create",
    initial: { name: "", ...NEW_RULE },
    form: (form) => (
      <>
        <TextField label="Name" required about={/name|already exists/i} {...form.bind("name")} />
        <RuleFields {...form} />
      </>
    ),
    steps: (values) => {
      const name = values.name.trim();
      const config = configOf(values);
      return [
        {
          command: lxc("placement-group create", [name, ...assignments(config)], { project }),
          request: checked({
            method: "POST",
            url: url("/1.0/placement-groups", { project }),
            body: { name, config },
          }),
        },
      ];
    },
  };
}
