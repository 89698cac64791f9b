// The groups of fields that the dialogs for new instances share.

import type { ComponentChildren, JSX } from "preact";
import type { Form } from "../../actions/action";
import { Checkbox } from "../../ui/fields";
import { ProfilesPicker } from "../../ui/pickers";
import { Section } from "../../ui/section";
import { DiskField, LimitFields } from "./fields";
import { GroupField, MemberField, NetworkField, PoolField } from "./placement";
import { ProtectionField } from "./protection";
import type { Settings } from "./settings";

type StartForm = Form<Settings & { start: boolean }>;

/** The rows for the size of an instance, its member and its protection. */
export function ResourceRows({ isVm, ...form }: Form<Settings> & { isVm: boolean }): JSX.Element {
  return (
    <>
      <div class="grid thirds">
        <LimitFields {...form} isVm={isVm} />
        <DiskField {...form} />
      </div>
      <div class="grid">
        <MemberField {...form} />
        <GroupField {...form} />
        <ProtectionField {...form} />
      </div>
    </>
  );
}

/** The last section of a dialog, whose `children` choose a further `topic`. */
export function StorageSection({
  topic,
  children,
  ...form
}: StartForm & { topic: string; children: ComponentChildren }): JSX.Element {
  return (
    <Section title={`Storage, network and ${topic}`}>
      <div class="grid">
        <PoolField {...form} />
        <NetworkField {...form} />
      </div>
      {children}
      <Checkbox label="Start the instance" {...form.bind("start")} />
    </Section>
  );
}

export function ProfilesSection({
  profiles,
  ...form
}: StartForm & { profiles: string[] }): JSX.Element {
  const { onChange } = form.bind("profiles");

  return (
    <StorageSection {...form} topic="profiles">
      <ProfilesPicker project={form.values.project} value={profiles} onChange={onChange} />
    </StorageSection>
  );
}
