// The dialog that creates a load balancer with its first ports and backends.

import type { JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { Action, Form, Step } from "../../../actions/action";
import { ActionButton } from "../../../actions/dialog";
import type { Network } from "../../../api/types";
import { filled } from "../../../lib/command";
import { can } from "../../../state/rights";
import { Checkbox, Choices, Select } from "../../../ui/fields";
import { useChosenProject } from "../../resources/scope";
import { FloatingAddressField } from "../floating";
import { cleanList } from "../lists";
import { isRouted } from "../networking";
import { useProjectNetworks } from "../shared-lists";
import { createBalancer } from "./balancer";
import { type Candidate, suitable, useCandidates } from "./candidates";
import { type Listening, ListeningFields, TargetPortField } from "./fields";

interface Context {
  project: string;
  networks: Network[];
  candidates: Candidate[];
}

interface Values extends Listening {
  address: string;
  network: string;
  instances: string[];
  targetPort: string;
  floats: boolean;
  checks: boolean;
}

export function CreateBalancerButton(): JSX.Element | null {
  const project = useChosenProject();
  const candidates = useCandidates(project);
  const networks = useProjectNetworks(project).data?.filter(
    (one) => isRouted(one) && can(one, "can_edit"),
  );
  if (!candidates || !networks?.length) {
    return null;
  }

  const action = create({ project, networks, candidates });
  return <ActionButton look="primary" label="Create load balancer" action={action} />;
}

function create(context: Context): Action<Values> {
  return {
    title: "Create a load balancer",
    verb: "Create",
    initial: {
      address: "",
      network: "",
      instances: [],
      protocol: "tcp",
      ports: "",
      targetPort: "",
      floats: true,
      checks: true,
    },
    form: (form) => <BalancerFields {...context} {...form} />,
    steps: (values) => (values.address.trim() ? [step(context, values)] : []),
  };
}

function BalancerFields({
  networks,
  candidates,
  values,
  bind,
}: Context & Form<Values>): JSX.Element {
  const network = networks.find(({ name }) => name === values.network);
  const offered = suitable(candidates, values.network, values.address).map(({ name }) => name);

  // Another network or family of addresses has other instances.
  useLayoutEffect(
    () => bind("instances").onChange(values.instances.filter((name) => offered.includes(name))),
    [offered.join()],
  );

  return (
    <>
      <div class="grid">
        <FloatingAddressField network={network} {...bind("address")} />
        <Select label="Network" options={networks.map(({ name }) => name)} {...bind("network")} />
      </div>
      {offered.length > 0 ? (
        <Choices
          label="Backends"
          hint="Each new connection goes to one of these instances."
          options={offered}
          {...bind("instances")}
        />
      ) : (
        <p class="muted">
          No instance has a suitable address in this network. You can add backends later.
        </p>
      )}
      {values.instances.length > 0 && (
        <>
          <ListeningFields values={values} bind={bind} />
          <TargetPortField {...bind("targetPort")} />
        </>
      )}
      {network?.type === "bridge" && (
        <>
          <Checkbox
            label="Floating address"
            hint="One member at a time answers for it. Otherwise, your routers have to send it to the members."
            {...bind("floats")}
          />
          <Checkbox
            label="Check the backends"
            hint="A backend that rejects TCP connections gets no new ones."
            {...bind("checks")}
          />
        </>
      )}
    </>
  );
}

function step({ project, networks, candidates }: Context, values: Values): Step {
  const { network, protocol, instances } = values;
  const isBridge = networks.find(({ name }) => name === network)?.type === "bridge";
  const key = (isOn: boolean): string => (isBridge && isOn ? "true" : "");

  const backends = suitable(candidates, network, values.address)
    .filter(({ name }) => instances.includes(name))
    .map(({ name, address }) => ({
      name,
      description: "",
      target_address: address,
      target_port: cleanList(values.targetPort),
    }));
  const port = {
    protocol,
    description: "",
    listen_port: cleanList(values.ports),
    target_backend: backends.map(({ name }) => name),
  };

  return createBalancer(project, {
    network,
    listen_address: values.address.trim(),
    location: "",
    description: "",
    config: filled({ floating: key(values.floats), healthcheck: key(values.checks) }),
    backends,
    ports: backends.length > 0 ? [port] : [],
  });
}
