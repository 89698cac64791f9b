// The permissions in the editor of a group.

import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Permission } from "../../api/types";
import type { DraftProps } from "../../editor/form";
import { useMetadata } from "../../editor/help";
import { sentence } from "../../lib/format";
import { url } from "../../lib/url";
import { useQuery } from "../../state/query";
import { Button } from "../../ui/button";
import { Select } from "../../ui/fields";
import { Card } from "../../ui/layout";
import { objectName } from "../../ui/links";
import { Loaded } from "../../ui/status";
import { Table } from "../../ui/table";

export function Permissions({ draft, change, readOnly }: DraftProps): JSX.Element {
  const entities = useMetadata()?.entities;
  const granted = draft.permissions ?? [];
  const others = (one: Permission): Permission[] =>
    granted.filter((other) => keyOf(other) !== keyOf(one));
  const explain = (one: Permission): string | undefined =>
    entities?.[one.entity_type]?.entitlements.find(({ name }) => name === one.entitlement)
      ?.description;

  return (
    <Card title="Permissions">
      <Table
        label="Permissions"
        rows={granted}
        rowKey={keyOf}
        empty={<p class="muted">This group has no permissions.</p>}
        columns={[
          {
            title: "Object",
            text: (one) =>
              one.entity_type === "server"
                ? "Server"
                : `${sentence(one.entity_type)} ${objectName(one.url)}`,
          },
          {
            title: "Entitlement",
            cell: (one) => (
              <>
                <code>{one.entitlement}</code>
                <small>{explain(one)}</small>
              </>
            ),
          },
          !readOnly && {
            title: "Actions",
            cell: (one) => (
              <Button onClick={() => change({ permissions: others(one) })}>Remove</Button>
            ),
            kind: "actions",
          },
        ]}
      />
      {!readOnly && (
        <NewPermission onAdd={(one) => change({ permissions: [...others(one), one] })} />
      )}
    </Card>
  );
}

function NewPermission({ onAdd }: { onAdd: (permission: Permission) => void }): JSX.Element {
  const entities = useMetadata()?.entities ?? {};
  const [type, setType] = useState("server");
  const [object, setObject] = useState("");
  const [entitlement, setEntitlement] = useState("");
  const possible = useQuery<Permission[]>(url("/1.0/auth/permissions", { "entity-type": type }), {
    every: 300,
  });

  const objects = [...new Set(possible.data?.map((one) => one.url))];
  const entitlements = entities[type]?.entitlements ?? [];
  const chosen = entitlements.find(({ name }) => name === entitlement);

  return (
    <div class="device stack">
      <div class="grid">
        <Select
          label="Kind of object"
          options={Object.keys(entities).map((value) => ({ value, label: sentence(value) }))}
          value={type}
          onChange={setType}
        />
        <Loaded result={possible}>
          {() => (
            <Select
              label="Object"
              options={objects.map((value) => ({ value, label: objectName(value) }))}
              value={object}
              onChange={setObject}
            />
          )}
        </Loaded>
        <Select
          label="Entitlement"
          blank="Choose…"
          options={entitlements.map(({ name }) => name)}
          value={entitlement}
          onChange={setEntitlement}
        />
      </div>
      <div class="row">
        <Button
          disabled={!chosen || !objects.includes(object)}
          onClick={() => onAdd({ entity_type: type, url: object, entitlement })}
        >
          Add permission
        </Button>
        <small>{chosen?.description}</small>
      </div>
    </div>
  );
}

function keyOf(permission: Permission): string {
  return `${permission.url} ${permission.entitlement}`;
}
