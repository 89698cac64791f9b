import { render } from "preact";
import { App } from "./shell/app";
import { startSession } from "./state/session";

void startSession();
render(<App />, document.getElementById("console") ?? document.body);
