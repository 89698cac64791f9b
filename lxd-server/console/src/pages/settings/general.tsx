// The everyday settings, with a dialog for each topic.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { checked } from "../../api/routes";
import type { Server } from "../../api/types";
import { type Config, isOn } from "../../editor/document";
import { findHelp, type KeyHelp, useKeyHelp } from "../../editor/help";
import { lxc } from "../../lib/command";
import { isSecret } from "../../lib/secrets";
import { url } from "../../lib/url";
import { isClustered } from "../../state/lists";
import { can } from "../../state/rights";
import { caller } from "../../state/session";
import { type Binding, Checkbox, TextArea, TextField } from "../../ui/fields";
import { Card, Facts } from "../../ui/layout";
import { SizeField } from "../../ui/size";
import { Notice } from "../../ui/status";
import { AmountField } from "./amount";
import { changedKeys, HIDDEN, setOperands } from "./keys";
import { type Setting, TOPICS, type Topic } from "./topics";

export function General({ server }: { server: Server }): JSX.Element {
  const help = useKeyHelp({ object: "server" });
  const config = Object.fromEntries(
    Object.entries(server.config ?? {}).map(([key, value]) => [key, String(value)]),
  );
  const topics = TOPICS.map((topic) => ({
    ...topic,
    settings: topic.settings.filter(({ needsCluster }) => !needsCluster || isClustered()),
  })).filter(({ settings }) => settings.length > 0);

  const card = (topic: Topic): JSX.Element => {
    const member = topic.isMemberSpecific && isClustered() ? server.environment.server_name : "";
    const title = member ? `${topic.title} of ${member}` : topic.title;
    const facts = topic.settings.map((setting) => [setting.label, textOf(setting, config, help)]);
    return (
      <Card
        key={topic.title}
        title={title}
        actions={
          can(caller().server, "can_edit") && (
            <ActionButton label="Change" action={change({ ...topic, title }, config, member)} />
          )
        }
      >
        <p class="muted">{topic.summary}</p>
        <Facts facts={Object.fromEntries(facts)} />
      </Card>
    );
  };

  return <div class="grid halves settings">{topics.map(card)}</div>;
}

function change(topic: Topic, stored: Config, target: string): Action<Config> {
  return {
    title: `Change the settings of "${topic.title}"`,
    verb: "Save",
    initial: stored,
    form: ({ bind }) => (
      <>
        {topic.risk && <Notice tone="warning">{topic.risk}</Notice>}
        {topic.settings.map((setting) => (
          <Field key={setting.key} setting={setting} {...bind(setting.key)} />
        ))}
      </>
    ),
    steps: (values) => {
      const config = changedKeys(stored, values);
      const command = setOperands(config, isSecret)
        .map((operands) => lxc("config set", operands, { target }))
        .join("\n");
      return command
        ? [
            {
              command,
              request: checked({ method: "PATCH", url: url("/1.0", { target }), body: { config } }),
            },
          ]
        : [];
    },
  };
}

function Field({
  setting,
  value = "",
  onChange,
}: { setting: Setting; value?: string } & Pick<Binding<string>, "onChange">): JSX.Element {
  const { key, label, hint, type, min, max } = setting;
  const fallback = findHelp(useKeyHelp({ object: "server" }), key)?.fallback ?? "";
  const placeholder = setting.unset ?? fallback;
  const props = {
    label,
    hint,
    value,
    onChange,
    placeholder,
    about: setting.about ?? new RegExp(`['"]${key}['"]`),
  };

  switch (type) {
    case "switch":
      return (
        <Checkbox
          {...{ label, hint }}
          value={isOn(value || fallback)}
          onChange={(isChecked) => onChange(String(isChecked))}
        />
      );
    case "number":
      return <AmountField {...props} {...{ min, max }} />;
    case "size":
      return <SizeField {...props} />;
    case "certificate":
      return <TextArea {...props} rows={2} />;
    default:
      return (
        <TextField
          {...props}
          secret={type === "secret"}
          autocomplete={type === "secret" ? "new-password" : undefined}
        />
      );
  }
}

function textOf({ key, type, unset }: Setting, config: Config, help: KeyHelp[]): string {
  const value = config[key];
  if (value && isSecret(key, value)) {
    return HIDDEN;
  }

  if (value && type === "certificate") {
    return "Stored";
  }

  const effective = value ?? unset ?? findHelp(help, key)?.fallback ?? "";
  if (type === "switch" && effective) {
    return isOn(effective) ? "Yes" : "No";
  }
  return effective;
}
