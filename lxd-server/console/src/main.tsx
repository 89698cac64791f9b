import { render } from "preact";
import { App } from "./shell/app";
import { prefetchInstances } from "./state/instances";
import { startSession } from "./state/session";

// A fragment may log in as somebody else.
if (location.pathname === "/ui/instances" && !location.hash) {
  prefetchInstances();
}

void startSession();
render(<App />, document.getElementById("console") ?? document.body);
