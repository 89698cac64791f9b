// The health check of a container.

import type { JSX } from "preact";
import type { Action } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import { qualified } from "../../../lib/format";
import { Card, Facts } from "../../../ui/layout";
import {
  COMMAND,
  type HealthCheck,
  HealthCheckFields,
  healthCheckOf,
  healthConfig,
  NO_CHECK,
  TUNING,
} from "../../launch/health-check";
import { healthOf, isApplication } from "../facts";
import { setKeys } from "./change";
import { Origin, type SectionProps } from "./section";

export function Health(props: SectionProps): JSX.Element {
  const { instance, mayEdit } = props;
  const config = instance.expanded_config ?? {};
  const command = config[COMMAND] || (isApplication(instance) ? "As in the image" : NO_CHECK);
  const isOff = command === NO_CHECK;

  const fact = (key: string, text: string): JSX.Element => (
    <>
      {text}
      <Origin {...props} part="config" name={key} />
    </>
  );
  const tuning = TUNING.filter(({ key }) => !isOff && config[key]).map(({ key, label }) => [
    label,
    fact(key, config[key] ?? ""),
  ]);

  return (
    <Card
      title="Health check"
      actions={mayEdit && <ActionButton label="Change" action={change(props)} />}
    >
      <Facts
        facts={{
          Command: fact(COMMAND, isOff ? "None" : command),
          ...Object.fromEntries(tuning),
          Result: healthOf(instance) || false,
        }}
      />
    </Card>
  );
}

function change({ instance, inheritance }: SectionProps): Action<{ check: HealthCheck }> {
  const inherited = Object.entries(inheritance.config).map(([key, { value }]) => [key, value]);

  return {
    title: `Change the health check of ${qualified(instance)}`,
    verb: "Save",
    initial: { check: healthCheckOf(instance.config) },
    form: ({ bind }) => (
      <HealthCheckFields
        inherited={Object.fromEntries(inherited)}
        isApplication={isApplication(instance)}
        {...bind("check")}
      />
    ),
    steps: ({ check }) => {
      const changed = Object.entries(healthConfig(check)).filter(
        ([key, value]) => value !== (instance.config[key] ?? ""),
      );
      return changed.length > 0 ? [setKeys(instance, Object.fromEntries(changed))] : [];
    },
  };
}
