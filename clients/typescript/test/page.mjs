// The page of browser.test.mjs: the checks, the React example of the docs, and the hooks that it does not use.

import { connect } from "conclave-client";
import { RoomProvider, useDocument, useEntries, useStatus } from "conclave-client/react";
import { StrictMode, createElement as element } from "react";
import { createRoot } from "react-dom/client";

import { runCheck } from "./checks.mjs";
import { App } from "./examples/docs-react-md-1.tsx";

function Summary() {
    return element("output", null, `${useStatus()} ${useEntries("game/")?.size} ${useDocument("notes")?.path}`);
}

window.runCheck = (name) => runCheck(name, window.rig);
window.render = async (settings, name) => {
    const room = await connect(settings).room(name, { create: true });
    const summary = element(RoomProvider, { room }, element(Summary));
    window.root = createRoot(document.querySelector("main"));
    window.root.render(element(StrictMode, null, element(App, { room }), summary));
};
