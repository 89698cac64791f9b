// The frame of a terminal or a screen, and the lifetime of its connection.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { messageOf } from "../../lib/format";
import type { InstanceName } from "../../state/instances";
import { markTerminal, type Terminal } from "../../state/terminals";
import { Button } from "../../ui/button";
import { Failure } from "../../ui/failure";
import { Badge, Notice } from "../../ui/status";

export type Phase = "Connecting" | "Connected" | "Disconnected";

export interface Connection {
  close: () => void;
  sendCtrlAltDel?: () => void;
}

export type Connect = (
  element: HTMLElement,
  instance: InstanceName,
  report: (phase: Phase) => void,
) => Promise<Connection>;

interface DisplayProps {
  instance: InstanceName;
  load: () => Promise<Connect>;
  onPhase?: (phase: Phase) => void;
}

export function TerminalSession({ terminal }: { terminal: Terminal }): JSX.Element {
  return (
    <Display
      instance={terminal.instance}
      load={async () => (await import("./terminal"))[terminal.kind]}
      onPhase={(phase) => markTerminal(terminal.id, phase === "Disconnected")}
    />
  );
}

export function Display(props: DisplayProps): JSX.Element {
  const [attempt, setAttempt] = useState(0);
  return <Session key={attempt} {...props} reconnect={() => setAttempt(attempt + 1)} />;
}

function Session({
  instance,
  load,
  onPhase,
  reconnect,
}: DisplayProps & { reconnect: () => void }): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const toolbar = useRef<HTMLDivElement>(null);
  const [connection, setConnection] = useState<Connection>();
  const [phase, setPhase] = useState<Phase>("Connecting");
  const [error, setError] = useState("");

  useEffect(() => onPhase?.(phase), [phase]);
  useEffect(() => {
    const opening = load()
      .then((connect) =>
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
        <span class="push" />
        <small class="detail">Shift+F2 releases the keyboard</small>
        <Button onClick={() => element.current?.requestFullscreen()}>Full screen</Button>
        {connection?.sendCtrlAltDel && (
          <Button onClick={connection.sendCtrlAltDel}>Send Ctrl+Alt+Del</Button>
        )}
        <Button onClick={reconnect}>Reconnect</Button>
      </div>
      {error && (
        <Notice tone="bad">
          <Failure error={error} advice="Check that the instance runs, and reconnect." />
        </Notice>
      )}
      <div class="display" onKeyDownCapture={leave}>
        <div ref={element} />
      </div>
    </>
  );
}
