// The launch of an application from an OCI image.

import type { JSX } from "preact";
import type { Action, Form, Step } from "../../actions/action";
import { filled, lxc } from "../../lib/command";
import { nameFrom } from "../../lib/upload";
import { TextArea, TextField } from "../../ui/fields";
import { instancePage } from "../../ui/links";
import { Section } from "../../ui/section";
import { NameField, ProjectField, useInherited } from "./fields";
import { type HealthCheck, HealthCheckFields, healthCheckOf, healthConfig } from "./health-check";
import { parseReference, parseVariables, remoteOf } from "./reference";
import { ProfilesSection, ResourceRows } from "./sections";
import {
  configOf,
  creation,
  devicesOf,
  flagsOf,
  initialSettings,
  randomSuffix,
  type Settings,
} from "./settings";

interface Launch extends Settings {
  image: string;
  username: string;
  password: string;
  variables: string;
  check: HealthCheck;
  suffix: string;
  start: boolean;
}

export function launchApplication(project: string): Action<Launch> {
  return {
    title: "Launch an OCI image",
    verb: "Launch",
    next: (values) => instancePage({ name: nameOf(values), project: values.project }),
    initial: {
      ...initialSettings(project),
      image: "",
      username: "",
      password: "",
      variables: "",
      check: healthCheckOf({}),
      suffix: randomSuffix(),
      start: true,
    },
    form: (form) => <LaunchForm {...form} />,
    steps,
  };
}

function LaunchForm(form: Form<Launch>): JSX.Element {
  const { values, bind } = form;
  const { image, username, password } = values;
  const profiles = values.profiles ?? ["default"];
  const isInvalid = image.trim() !== "" && !parseReference(image);
  useInherited({ values, bind }, profiles);

  return (
    <>
      <TextField
        label="Image"
        required
        placeholder="nginx:1.27"
        hint="An image of Docker Hub, or one with its registry, such as ghcr.io/team/app:1.0."
        error={isInvalid ? "This is not the name of an image." : undefined}
        {...bind("image")}
      />
      <div class="grid">
        <NameField placeholder={nameOf(values)} {...bind("name")} />
        <ProjectField {...form} />
      </div>
      <TextArea
        label="Environment variables"
        rows={3}
        hint="One NAME=VALUE on each line."
        error={parseVariables(values.variables).problem}
        {...bind("variables")}
      />
      <ResourceRows {...form} isVm={false} />
      <Section title="Health check">
        <HealthCheckFields inherited={values.inherited.config} isApplication {...bind("check")} />
      </Section>
      <Section title="Private registry">
        <div class="grid">
          <TextField label="User name" required={password !== ""} {...bind("username")} />
          <TextField
            label="Password or access token"
            secret
            required={username !== ""}
            hint="It is only used for this download."
            {...bind("password")}
          />
        </div>
      </Section>
      <ProfilesSection {...form} profiles={profiles} />
    </>
  );
}

function nameOf({ name, image, suffix }: Launch): string {
  const repository = parseReference(image)?.alias.split(/[:@]/)[0]?.split("/").at(-1);
  return name.trim() || `${nameFrom(repository ?? "", "app")}-${suffix}`;
}

function steps(values: Launch): Step[] {
  const reference = parseReference(values.image);
  if (!reference) {
    return [];
  }

  const { password, start } = values;
  const username = values.username.trim();
  const name = nameOf(values);
  const remote = remoteOf(reference);
  const variables = parseVariables(values.variables).config;
  const config = { ...configOf(values), ...filled(healthConfig(values.check)) };

  // Variables often contain passwords, so the command does not show their values.
  const hidden = Object.fromEntries(Object.keys(variables).map((key) => [key, "VALUE"]));
  const flags = flagsOf(values, { ...config, ...hidden });
  const command = [
    lxc("remote add", [remote, reference.server], { protocol: "oci", username }),
    lxc(start ? "launch" : "init", [`${remote}:${reference.alias}`, name], flags),
  ].join("\n");

  const secret = username && `${username}:${password}`;
  const instance = {
    name,
    type: "container",
    source: { type: "image", mode: "pull", protocol: "oci", ...reference, secret },
    config: { ...config, ...variables },
    devices: devicesOf(values),
    start,
  };
  return [{ ...creation(command, values, instance), locksForm: true }];
}
