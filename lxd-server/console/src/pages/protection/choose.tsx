// The choice of a policy for one instance or several.

import type { JSX } from "preact";
import type { Action, Step } from "../../actions/action";
import { checked } from "../../api/routes";
import type { Instance } from "../../api/types";
import { without } from "../../editor/document";
import { lxc } from "../../lib/command";
import { count, qualified } from "../../lib/format";
import { instanceKey, instanceUrl } from "../../state/instances";
import { names, usePolicies, useProjects } from "../../state/lists";
import { type Binding, type Option, Select } from "../../ui/fields";
import { Notice } from "../../ui/status";
import { including } from "./fields";
import { ProtectionPreview } from "./preview";
import { describePolicy } from "./schedule";

const KEY = "protect.policy";
const OWN_KEYS = /^(backups|replicas|snapshots)\./;
/** The first choice for instances with different policies. No policy can have its value as a name. */
const UNCHANGED: Option = { value: "/", label: "Keep the present policies" };
/** The number of instances for which the server previews the change, with one request each. */
const PREVIEWS_MAX = 5;

export function protect(...instances: Instance[]): Action<{ policy: string }> {
  const subject =
    instances.length === 1 ? instances.map(qualified).join() : count(instances.length, "instance");

  return {
    title: `Protect ${subject}`,
    verb: "Protect",
    independent: true,
    initial: { policy: commonPolicy(instances) },
    form: ({ bind }) => <PolicyChoice instances={instances} {...bind("policy")} />,
    steps: ({ policy }) => changing(instances, policy).map((one) => assign(one, policy)),
  };
}

function ownPolicy({ config }: Instance): string {
  return config[KEY] ?? "";
}

function commonPolicy(instances: Instance[]): string {
  const [first = "", ...others] = new Set(instances.map(ownPolicy));
  return others.length > 0 ? UNCHANGED.value : first;
}

function changing(instances: Instance[], policy: string): Instance[] {
  return policy === UNCHANGED.value ? [] : instances.filter((one) => ownPolicy(one) !== policy);
}

function assign(instance: Instance, policy: string): Step {
  const { name, project } = instance;
  return {
    subject: qualified(instance),
    command: policy
      ? lxc("config set", [name, `${KEY}=${policy}`], { project })
      : lxc("config unset", [name, KEY], { project }),
    request: checked({
      method: "PATCH",
      url: instanceUrl(instance),
      body: { config: { [KEY]: policy } },
    }),
  };
}

function PolicyChoice({
  instances,
  ...choice
}: Binding<string> & { instances: Instance[] }): JSX.Element {
  const policies = usePolicies();
  const projects = useProjects().data;
  const policy = choice.value;
  const first = commonPolicy(instances);
  const chosen = policies.data?.find(({ name }) => name === policy);

  const present = (one: Instance): string =>
    one.expanded_config?.[KEY] ||
    (projects?.find(({ name }) => name === one.project)?.config[KEY] ?? "");
  // The keep rules of a first policy also apply to the copies from an instance's own schedule.
  const isProtected = (one: Instance): boolean =>
    present(one) !== "" || Object.keys(one.expanded_config ?? {}).some((key) => OWN_KEYS.test(key));
  const leaving = changing(instances, policy)
    .filter((one) => present(one) !== policy || !policy)
    .filter(isProtected);

  return (
    <>
      <p>Present policy: {tally(instances.map(present))}</p>
      <Select
        label="Protection policy"
        blank="None, or that of the profiles or the project"
        options={
          first === UNCHANGED.value
            ? [UNCHANGED, ...names(policies)]
            : including(names(policies), first)
        }
        hint={chosen && describePolicy(chosen)}
        {...choice}
      />
      {policies.data?.length === 0 && (
        <Notice tone="neutral">
          No policies exist yet. Administrators create them under{" "}
          <a href="/ui/policies">Policies</a>.
        </Notice>
      )}
      {leaving.slice(0, PREVIEWS_MAX).map((one) => (
        <ProtectionPreview
          key={instanceKey(one)}
          url={instanceUrl(one)}
          config={policy ? { ...one.config, [KEY]: policy } : without(one.config, KEY)}
        />
      ))}
      {leaving.length > PREVIEWS_MAX && (
        <Notice tone="warning">
          Only {PREVIEWS_MAX} instances were checked. Others may also lose protection. Their present
          policies: {tally(leaving.slice(PREVIEWS_MAX).map(present))}.
        </Notice>
      )}
    </>
  );
}

/** Names each policy once, with its number of instances. */
function tally(policies: string[]): string {
  const describe = (policy: string): string => {
    const amount = count(policies.filter((other) => other === policy).length, "instance");
    return `${policy || "none"}${policies.length > 1 ? ` (${amount})` : ""}`;
  };
  return [...new Set(policies)].map(describe).join(", ");
}
