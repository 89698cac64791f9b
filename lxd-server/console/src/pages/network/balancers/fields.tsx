// The fields that the dialogs of load balancers share.

import type { JSX } from "preact";
import type { Form } from "../../../actions/action";
import { type Binding, Select, TextField } from "../../../ui/fields";
import { portsProblem } from "../lists";

const PROTOCOLS = [
  { value: "tcp", label: "TCP" },
  { value: "udp", label: "UDP" },
];

export interface Listening {
  protocol: string;
  ports: string;
}

export function ListeningFields({ values, bind }: Form<Listening>): JSX.Element {
  return (
    <div class="grid">
      <TextField
        label="Public ports"
        required
        hint="Such as 80, 443 or 8000-8100."
        error={portsProblem(values.ports)}
        about={/listen port|ports other than/i}
        {...bind("ports")}
      />
      <Select label="Protocol" options={PROTOCOLS} {...bind("protocol")} />
    </div>
  );
}

export function TargetPortField(binding: Binding<string>): JSX.Element {
  return (
    <TextField
      label="Port in the backend"
      placeholder="Same as the public port"
      error={portsProblem(binding.value)}
      about={/target port/i}
      {...binding}
    />
  );
}
