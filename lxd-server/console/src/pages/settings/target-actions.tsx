// The actions on notification targets.

import type { Action } from "../../actions/action";
import { call, read } from "../../api/client";
import { checked, endpoint } from "../../api/routes";
import type { Config } from "../../editor/document";
import { assignments, filled, lxc } from "../../lib/command";
import { type RouteUrl, url } from "../../lib/url";
import { Select, TextField } from "../../ui/fields";
import { MemberPicker } from "../../ui/pickers";
import { changedKeys, cleaned, setOperands } from "./keys";
import {
  completeUrl,
  MAIL,
  type NotificationTarget,
  SERVICES,
  type Service,
  serviceOf,
} from "./services";
import { TargetFields } from "./target-form";

export const TARGETS = "/1.0/notification-targets";
const SECRETS = ["headers", "password", "token", "url"];

interface NewTarget {
  name: string;
  service: Service;
  /** The keys by the name of their service, because the types accept different ones. */
  drafts: Record<string, Config>;
}

export function createTarget(): Action<NewTarget> {
  return {
    title: "Add a notification target",
    verb: "Add",
    initial: { name: "", service: MAIL, drafts: {} },
    form: ({ values: { service, drafts }, bind }) => (
      <>
        <div class="grid">
          <TextField
            label="Name"
            required
            about={/already exists|^The name of/}
            {...bind("name")}
          />
          <Select
            label="Type"
            options={SERVICES.map(({ name }) => name)}
            value={service.name}
            onChange={(chosen) =>
              bind("service").onChange(SERVICES.find(({ name }) => name === chosen) ?? MAIL)
            }
          />
        </div>
        <TargetFields
          key={service.name}
          service={service}
          stored={{}}
          value={drafts[service.name] ?? {}}
          onChange={(config) => bind("drafts").onChange({ ...drafts, [service.name]: config })}
        />
      </>
    ),
    steps: ({ name: typed, service, drafts }) => {
      const name = typed.trim();
      const config = completed(
        service,
        filled(cleaned({ ...service.preset, ...drafts[service.name] })),
      );
      const shown = Object.entries(config).map(([key, value]) => [
        key,
        isSecret(key) ? "-" : value,
      ]);
      return [
        {
          command: lxc("notification target create", [
            name,
            service.type,
            ...assignments(Object.fromEntries(shown)),
          ]),
          request: checked({
            method: "POST",
            url: TARGETS,
            body: { name, type: service.type, config },
          }),
        },
      ];
    },
  };
}

export function editTarget(target: NotificationTarget): Action<{ config: Config }> {
  const service = serviceOf(target);
  return {
    title: `Edit notification target ${target.name}`,
    verb: "Save",
    initial: { config: target.config },
    form: ({ bind }) => (
      <TargetFields service={service} stored={target.config} {...bind("config")} />
    ),
    steps: ({ config }) => {
      const changes = completed(service, changedKeys(target.config, config));
      const command = setOperands(changes, isSecret)
        .map((operands) => lxc("notification target set", [target.name, ...operands]))
        .join("\n");
      return command ? [{ command, request: () => change(target, changes) }] : [];
    },
  };
}

export function testTarget({ name, destination }: NotificationTarget): Action<{ target: string }> {
  return {
    title: `Test notification target ${name}`,
    verb: "Send test",
    description: `Sends a message to ${destination} now.`,
    initial: { target: "" },
    form: ({ bind }) => (
      <MemberPicker
        label="Send from"
        blank="The member that serves this page"
        hint="Any member may have to send, so test each one whose firewall or routes differ."
        {...bind("target")}
      />
    ),
    steps: ({ target }) => [
      {
        command: lxc("notification target test", [name], { target }),
        request: { method: "POST", url: url(`${targetUrl(name)}/test`, { target }) },
      },
    ],
  };
}

export function deleteTarget({ name, destination }: NotificationTarget): Action {
  return {
    title: `Delete notification target ${name}`,
    verb: "Delete",
    initial: {},
    destroys: () => `${destination} gets no more messages, and undelivered ones are dropped.`,
    steps: () => [
      {
        command: lxc("notification target delete", [name]),
        request: { method: "DELETE", url: targetUrl(name) },
      },
    ],
  };
}

/** Changes some keys, and keeps concurrent changes of the others. The route has no PATCH. */
async function change({ name }: NotificationTarget, changes: Config): Promise<void> {
  const { data, etag } = await read<NotificationTarget>(targetUrl(name));
  await call(
    checked({
      method: "PUT",
      url: targetUrl(name),
      headers: { "If-Match": etag },
      body: { description: data.description, config: { ...data.config, ...changes } },
    }),
  );
}

function completed(service: Service, config: Config): Config {
  return config.url ? { ...config, url: completeUrl(service, config.url) } : config;
}

function isSecret(key: string): boolean {
  return SECRETS.includes(key);
}

function targetUrl(name: string): RouteUrl<"/1.0/notification-targets/{name}"> {
  return endpoint("/1.0/notification-targets/{name}", name);
}
