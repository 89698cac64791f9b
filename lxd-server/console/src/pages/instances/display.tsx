// The frame of a terminal or a screen, and the lifetime of its connection.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { Instance } from "../../api/types";
import { lxc } from "../../lib/command";
import { messageOf } from "../../lib/format";
import { Button } from "../../ui/button";
import { Code } from "../../ui/code";
import { Card } from "../../ui/layout";
import { Badge, Empty, Notice } from "../../ui/status";

type Phase = "Connecting" | "Connected" | "Disconnected";

export interface Connection {
  close: () => void;
  sendCtrlAltDel?: () => void;
}

export type Connect = (
  element: HTMLElement,
  instance: Instance,
  report: (phase: Phase) => void,
) => Promise<Connection>;

interface DisplayProps {
  instance: Instance;
  command: string;
  load: () => Promise<{ connect: Connect }>;
}

export function Terminal({ instance }: { instance: Instance }): JSX.Element {
  return (
    <Display
      instance={instance}
      command={`${lxc("exec", [instance.name], { project: instance.project })} -- sh -l`}
      load={() => import("./terminal")}
    />
  );
}

export function Screen({ instance }: { instance: Instance }): JSX.Element {
  return (
    <Display
      instance={instance}
      command={lxc("console", [instance.name], { type: "vga", project: instance.project })}
      load={() => import("./screen")}
    />
  );
}

function Display(props: DisplayProps): JSX.Element {
  const [attempt, setAttempt] = useState(0);
  return (
    <Card>
      {props.instance.status === "Running" ? (
        <Session key={attempt} {...props} reconnect={() => setAttempt(attempt + 1)} />
      ) : (
        <Empty icon="instance" title="The instance is not running">
          Start it to connect.
        </Empty>
      )}
    </Card>
  );
}

function Session({
  instance,
  command,
  load,
  reconnect,
}: DisplayProps & { reconnect: () => void }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const toolbar = useRef<HTMLDivElement>(null);
  const [connection, setConnection] = useState<Connection>();
  const [phase, setPhase] = useState<Phase>("Connecting");
  const [error, setError] = useState("");

  useEffect(() => {
    const opening = load()
      .then(({ connect }) =>
        element.current ? connect(element.current, instance, setPhase) : undefined,
      )
      .catch((failure: unknown) => {
        setError(messageOf(failure));
        setPhase("Disconnected");
        return undefined;
      });
    void opening.then(setConnection);
    return () => void opening.then((opened) => opened?.close());
  }, []);

  // The guest receives all other keys, including Tab.
  const leave = (event: KeyboardEvent): void => {
    if (event.key === "F2" && event.shiftKey) {
      event.stopPropagation();
      toolbar.current?.querySelector("button")?.focus();
    }
  };

  return (
    <>
      <div ref={toolbar} class="row">
        <span role="status">
          <Badge tone={phase === "Connected" ? "good" : "neutral"}>{phase}</Badge>
        </span>
        <small class="push">Shift+F2 releases the keyboard</small>
        <Button onClick={() => element.current?.requestFullscreen()}>Full screen</Button>
        {connection?.sendCtrlAltDel && (
          <Button onClick={connection.sendCtrlAltDel}>Send Ctrl+Alt+Del</Button>
        )}
        <Button onClick={reconnect}>Reconnect</Button>
      </div>
      {error && <Notice tone="bad">{error}</Notice>}
      <div class="display" onKeyDownCapture={leave}>
        <div ref={element} />
      </div>
      <Code text={command} />
    </>
  );
}
