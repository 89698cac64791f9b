import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { AuthGroup, IdentityProviderGroup } from "../../api/types";
import { type DraftProps, StandardForm } from "../../editor/form";
import { lxc } from "../../lib/command";
import { path } from "../../lib/url";
import { useGroups, useList } from "../../state/lists";
import { TextField } from "../../ui/fields";
import { GroupsPicker } from "../../ui/pickers";
import type { Kind } from "../resources/kind";
import { ACCESS_TABS } from "../tabs";
import { Permissions } from "./permissions";

const PROVIDER_GROUPS = "/1.0/auth/identity-provider-groups";

export const groups: Kind<AuthGroup> = {
  section: "groups",
  title: "Groups",
  noun: "group",
  icon: "person",
  tabs: ACCESS_TABS,
  summary: "A group gives its permissions to its identities.",
  advice: "For read-only access, give a group the entitlement viewer on the server.",
  useList: useGroups,
  name: ({ name }) => name,
  url: ({ name }) => path`/1.0/auth/groups/${name}`,
  command: ({ name }) => ({ noun: "auth group", operands: [name] }),
  columns: [
    { title: "Permissions", text: ({ permissions }) => permissions.length },
    { title: "Identities", text: ({ identities }) => Object.values(identities).flat().length },
    {
      title: "Provider groups",
      text: (group) => group.identity_provider_groups.join(", "),
      kind: "detail",
    },
  ],
  fields: ["description", "permissions"],
  form: (props) => (
    <>
      <StandardForm {...props} />
      <Permissions {...props} />
    </>
  ),
  loss: "Its identities lose these permissions at once.",
  createEntitlement: "can_create_groups",
  Create: () => (
    <ActionButton
      look="primary"
      label="Create group"
      action={create("Create a group", "auth group", "/1.0/auth/groups")}
    />
  ),
};

export const providerGroups: Kind<IdentityProviderGroup> = {
  section: "provider-groups",
  title: "Provider groups",
  noun: "provider group",
  icon: "person",
  tabs: ACCESS_TABS,
  summary: "Map the groups of your single sign-on to groups of this server.",
  advice:
    "Give each one the name that the identity provider reports in the claim of oidc.groups.claim.",
  useList: () => useList(PROVIDER_GROUPS, /^(identity-provider|auth)-group-/),
  name: ({ name }) => name,
  url: ({ name }) => PROVIDER_GROUPS + path`/${name}`,
  command: ({ name }) => ({ noun: "auth identity-provider-group", operands: [name] }),
  columns: [{ title: "Groups", text: (mapping) => mapping.groups.join(", ") }],
  fields: ["groups"],
  form: (props) => <MembershipForm {...props} />,
  loss: "Its users lose the permissions of the mapped groups.",
  createEntitlement: "can_create_identity_provider_groups",
  Create: () => (
    <ActionButton
      look="primary"
      label="Create provider group"
      action={create("Create a provider group", "auth identity-provider-group", PROVIDER_GROUPS)}
    />
  ),
};

export function MembershipForm(props: DraftProps): JSX.Element {
  return (
    <StandardForm {...props}>
      <GroupsPicker
        value={props.draft.groups ?? []}
        onChange={(chosen) => props.change({ groups: chosen })}
      />
    </StandardForm>
  );
}

function create(
  title: string,
  noun: string,
  url: "/1.0/auth/groups" | "/1.0/auth/identity-provider-groups",
): Action<{ name: string }> {
  return {
    title,
    verb: "Create",
    initial: { name: "" },
    form: ({ bind }) => <TextField label="Name" required {...bind("name")} />,
    steps: ({ name }) => [
      {
        command: lxc(`${noun} create`, [name]),
        request: checked({ method: "POST", url, body: { name } }),
      },
    ],
  };
}
