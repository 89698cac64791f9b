// This module is loaded on demand.

import RFB from "@novnc/novnc";
import { openChannels } from "../../api/operations";
import { checked } from "../../api/routes";
import { instanceUrl } from "../../state/instances";
import type { Connect } from "./display";

export const connect: Connect = async (element, instance, report) => {
  const { data, control } = await openChannels(
    checked({ method: "POST", url: instanceUrl(instance, "/console"), body: { type: "vnc" } }),
  );
  const screen = new RFB(element, data);
  screen.scaleViewport = true;
  screen.background = "black";
  element.querySelector("canvas")?.setAttribute("tabindex", "0");

  screen.addEventListener("connect", () => {
    report("Connected");
    screen.focus();
  });
  screen.addEventListener("disconnect", () => {
    report("Disconnected");
    control.close();
  });

  return { close: () => data.close(), sendCtrlAltDel: () => screen.sendCtrlAltDel() };
};
