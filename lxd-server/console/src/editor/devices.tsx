import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { assignments } from "../lib/command";
import { Button } from "../ui/button";
import { Failure } from "../ui/failure";
import { type Binding, Select, TextField } from "../ui/fields";
import { useRejection } from "../ui/frame";
import { Notice } from "../ui/status";
import { type Config, type Devices, without } from "./document";
import type { KeyTable } from "./help";
import type { Inherited } from "./inheritance";
import { Keys } from "./keys";
import { errorsAbout, errorsOfDevice } from "./types";

/** The keys with which a new device of each type begins. */
const TEMPLATES: Devices = {
  disk: { pool: "", source: "", path: "" },
  nic: { network: "" },
  proxy: { listen: "", connect: "" },
  gpu: {},
  usb: { vendorid: "", productid: "" },
  "unix-char": { source: "" },
  "unix-block": { source: "" },
  tpm: {},
  none: {},
};

interface DeviceListProps extends Binding<Devices> {
  inherited?: Inherited<Config>;
  readOnly: boolean;
}

export function DeviceList({
  value,
  onChange,
  inherited = {},
  readOnly,
}: DeviceListProps): JSX.Element {
  const [newName, setNewName] = useState("");
  const [type, setType] = useState("disk");
  const names = Object.keys({ ...inherited, ...value }).sort();
  const set = (name: string, device: Config): void => onChange({ ...value, [name]: device });
  const add = (): void => {
    set(newName, { type, ...TEMPLATES[type] });
    setNewName("");
  };

  const section = (name: string): JSX.Element => {
    const own = value[name];
    const parent = inherited[name];
    const device = own ?? parent?.value ?? {};
    const keys = without(device, "type");

    return (
      <fieldset key={name} class="device stack" aria-label={`Device ${name}`}>
        <div class="row between">
          <div class="row">
            <h3>{name}</h3>
            <span class="tag">{device.type}</span>
            {parent && (
              <small>
                {own ? "Overrides the device" : "Inherited"} from {parent.source}
              </small>
            )}
          </div>
          {!readOnly && (
            <Button onClick={() => (own ? onChange(without(value, name)) : set(name, device))}>
              {own ? "Remove" : "Override"}
            </Button>
          )}
        </div>
        <DeviceRejection name={name} options={own ? keys : {}} />
        {own ? (
          <Keys
            value={keys}
            device={name}
            table={tableOf(own)}
            readOnly={readOnly}
            onChange={(changed) => set(name, { type: own.type ?? "", ...changed })}
          />
        ) : (
          <code class="muted">{assignments(keys).join(", ")}</code>
        )}
      </fieldset>
    );
  };

  return (
    <>
      {names.length === 0 && <p class="muted">No devices.</p>}
      {names.map(section)}
      {!readOnly && (
        <div class="row bottom">
          <TextField label="New device" placeholder="Name" value={newName} onChange={setNewName} />
          <Select label="Type" options={Object.keys(TEMPLATES)} value={type} onChange={setType} />
          <Button disabled={newName === "" || newName in value} onClick={add}>
            Add device
          </Button>
        </div>
      )}
    </>
  );
}

/** Shows an error that names a device, but none of its fields. */
function DeviceRejection({ name, options }: { name: string; options: Config }): JSX.Element | null {
  const notice = useRef<HTMLDivElement>(null);
  const ofFields = Object.entries(options).map(([key, value]) => errorsAbout(key, name, value));
  const rejection = useRejection(
    (error) => errorsOfDevice(name).test(error) && !ofFields.some((about) => about.test(error)),
  );
  useLayoutEffect(() => notice.current?.scrollIntoView({ block: "center" }), [rejection]);

  return rejection ? (
    <div ref={notice}>
      <Notice tone="bad">
        <Failure error={rejection} advice="Change or remove this device." />
      </Notice>
    </div>
  ) : null;
}

function tableOf({ type = "", nictype = "bridged" }: Config): KeyTable {
  const special: Config = { nic: `nic-${nictype}`, gpu: "gpu-physical", usb: "unix-usb" };
  return { object: `device-${special[type] ?? type}` };
}
