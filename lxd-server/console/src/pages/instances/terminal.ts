// This module is loaded on demand.

import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";
import { type Channels, openChannels } from "../../api/operations";
import { checked } from "../../api/routes";
import { instanceUrl } from "../../state/instances";
import type { Connect, Connection, Phase } from "./display";

const SHELL = ["sh", "-c", "command -v bash >/dev/null && exec bash -l; exec sh -l"];
const SIZE = { width: 80, height: 24 };

export const shell: Connect = async (element, instance, report) => {
  const channels = await openChannels(
    checked({
      method: "POST",
      url: instanceUrl(instance, "/exec"),
      body: {
        command: SHELL,
        environment: { TERM: "xterm-256color" },
        interactive: true,
        "wait-for-websocket": true,
        ...SIZE,
      },
    }),
  );
  return attach(element, channels, report);
};

export const serial: Connect = async (element, instance, report) => {
  const channels = await openChannels(
    checked({
      method: "POST",
      url: instanceUrl(instance, "/console"),
      body: {
        type: "console",
        ...SIZE,
      },
    }),
  );
  return attach(element, channels, report, "Press Enter if no prompt appears.\r\n");
};

function attach(
  element: HTMLElement,
  { data, control }: Channels,
  report: (phase: Phase) => void,
  greeting = "",
): Connection {
  const terminal = new Terminal({
    fontFamily: getComputedStyle(element).getPropertyValue("--mono"),
    fontSize: 13,
    scrollback: 5000,
    minimumContrastRatio: 4.5,
    // The output of a guest must not open other sites.
    linkHandler: { activate: () => undefined },
  });
  const fit = new FitAddon();
  terminal.loadAddon(fit);
  terminal.open(element);
  terminal.write(greeting);

  const sendSize = (): void =>
    send(
      control,
      JSON.stringify({
        command: "window-resize",
        args: { width: String(terminal.cols), height: String(terminal.rows) },
      }),
    );
  // A hidden terminal keeps its size.
  const observer = new ResizeObserver(() => element.clientWidth > 0 && fit.fit());
  observer.observe(element);
  terminal.onResize(sendSize);
  control.onopen = sendSize;

  terminal.onData((text) => send(data, new TextEncoder().encode(text)));
  terminal.onBinary((text) =>
    send(
      data,
      Uint8Array.from(text, (char) => char.charCodeAt(0)),
    ),
  );
  data.onopen = () => {
    report("Connected");
    terminal.focus();
  };
  data.onclose = () => report("Disconnected");
  // A text message ends the stream.
  data.onmessage = (message: MessageEvent<ArrayBuffer | string>) =>
    typeof message.data === "string" ? data.close() : terminal.write(new Uint8Array(message.data));

  return {
    close: () => {
      observer.disconnect();
      control.close();
      data.close();
      terminal.dispose();
    },
  };
}

function send(socket: WebSocket, message: string | Uint8Array<ArrayBuffer>): void {
  if (socket.readyState === WebSocket.OPEN) {
    socket.send(message);
  }
}
