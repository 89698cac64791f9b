// The SSH keys that a project offers for its instances.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked, endpoint } from "../../api/routes";
import type { Project } from "../../api/types";
import { lxc } from "../../lib/command";
import { can } from "../../state/rights";
import { Table } from "../../ui/table";
import { below, NO_KEYS, SAVED_KEY, saveKeys } from "../launch/cloud-init";
import { PublicKeyField } from "../launch/cloud-init-fields";
import { abbreviate } from "../launch/public-keys";

export function SavedKeys({ item }: { item: Project }): JSX.Element {
  const mayEdit = can(item, "can_edit");
  const keys = Object.entries(below(SAVED_KEY, item.config)).map(([name, line]) => ({
    name,
    line,
  }));

  return (
    <>
      <div class="row between">
        <h2>Saved SSH keys</h2>
        {mayEdit && <ActionButton label="Add SSH key" action={add(item.name)} />}
      </div>
      <Table
        label="Saved SSH keys"
        rows={keys}
        rowKey={({ name }) => name}
        empty={<p class="muted">No keys. Saved keys are offered when an instance is launched.</p>}
        columns={[
          { title: "Name", text: ({ name }) => name },
          { title: "Key", text: ({ line }) => abbreviate(line), kind: "detail" },
          mayEdit && {
            title: "Actions",
            kind: "actions",
            cell: ({ name }) => <ActionButton look="danger" action={remove(item.name, name)} />,
          },
        ]}
      />
    </>
  );
}

function add(project: string): Action<{ pasted: string }> {
  return {
    title: `Save an SSH key in ${project}`,
    verb: "Save",
    initial: { pasted: "" },
    form: ({ bind }) => <PublicKeyField {...bind("pasted")} />,
    steps: ({ pasted }) => saveKeys(project, { ...NO_KEYS, pasted, save: true }),
  };
}

function remove(project: string, name: string): Action {
  const key = SAVED_KEY + name;
  return {
    title: `Remove the saved key ${name}`,
    verb: "Remove",
    description: "Instances that have received the key still accept it.",
    initial: {},
    steps: () => [
      {
        command: lxc("project unset", [project, key]),
        request: checked({
          method: "PATCH",
          url: endpoint("/1.0/projects/{name}", project),
          body: { config: { [key]: "" } },
        }),
      },
    ],
  };
}
