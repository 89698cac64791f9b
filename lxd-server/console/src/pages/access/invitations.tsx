// The actions that return an invitation.

import type { JSX } from "preact";
import type { Action, Form } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Invitation } from "../../api/types";
import { lxc } from "../../lib/command";
import { date } from "../../lib/format";
import { path } from "../../lib/url";
import { names, useProjects } from "../../state/lists";
import { can } from "../../state/rights";
import { caller } from "../../state/session";
import { Code } from "../../ui/code";
import { type Option, Select, TextField } from "../../ui/fields";

interface Colleague {
  name: string;
  role: string;
  project: string;
}

const ROLES: (Option & { hint: string })[] = [
  { value: "viewer", label: "Viewer", hint: "Sees everything except files and secrets." },
  {
    value: "operator",
    label: "Operator",
    hint: "Manages the instances, images, profiles and volumes of one project.",
  },
  { value: "admin", label: "Administrator", hint: "Can do everything." },
];

export function canInvite(): boolean {
  return ["can_create_identities", "can_edit_identities"].every((name) =>
    can(caller().server, name),
  );
}

export const invite: Action<Colleague, Invitation> = {
  title: "Invite a colleague",
  verb: "Create invitation",
  description: "You receive a link with which your colleague chooses a password.",
  initial: { name: "", role: "viewer", project: "" },
  form: (form) => <ColleagueFields {...form} />,
  steps: ({ role, ...values }) => {
    const name = values.name.trim();
    const project = role === "admin" ? "" : values.project;
    return [
      {
        command: lxc("auth invite", [name], { role, project }),
        request: checked({
          method: "POST",
          url: "/1.0/auth/invitations",
          body: { name, role, project },
        }),
      },
    ];
  },
  result: showLink,
};

export function reset(name: string): Action<object, Invitation> {
  return {
    title: `Reset the password of ${name}`,
    verb: "Reset password",
    description: "You receive a new invitation. The groups stay as they are.",
    initial: {},
    destroys: () =>
      `The password, the one-time codes, the sessions and any earlier invitation of ${name} stop working.`,
    steps: () => [
      {
        command: lxc("auth reset", [name]),
        request: { method: "POST", url: path`/1.0/auth/identities/bearer/${name}/reset` },
      },
    ],
    result: showLink,
  };
}

function ColleagueFields({ values, bind }: Form<Colleague>): JSX.Element {
  const projects = names(useProjects());
  const hint = ROLES.find(({ value }) => value === values.role)?.hint;

  return (
    <>
      <TextField
        label="Name"
        hint="The name with which your colleague logs in."
        required
        about={/^Identity /}
        {...bind("name")}
      />
      <div class="grid">
        <Select label="Role" hint={hint} options={ROLES} {...bind("role")} />
        {values.role === "viewer" && (
          <Select label="Project" blank="All projects" options={projects} {...bind("project")} />
        )}
        {values.role === "operator" && (
          <Select label="Project" options={projects} {...bind("project")} />
        )}
      </div>
    </>
  );
}

function showLink({ name, secret, expires_at }: Invitation): JSX.Element {
  return (
    <>
      <p>
        Send this link to {name} in a private message. It works once, until {date(expires_at)}, and
        cannot be shown again.
      </p>
      <Code label="Invitation link" text={`${location.origin}/ui/#invitation=${secret}`} />
    </>
  );
}
