// Drives WebKitGTK by its WebDriver, on a virtual screen.

import assert from "node:assert/strict";

import { until } from "../console/rig/support.mjs";
import { start } from "./stage.mjs";

const PORT = 4444;
const SCRIPT_MS = 120_000;
/** The key under which WebDriver returns the id of an element. */
const ELEMENT = "element-6066-11e4-a52e-4f735466cecf";
export const ENTER = "\uE007";

async function post(path, body = {}) {
    const response = await fetch(`http://127.0.0.1:${PORT}${path}`, { method: "POST", body: JSON.stringify(body) });
    const { value } = await response.json();
    assert.ok(response.ok, `${value?.error}: ${value?.message}`);
    return value;
}

/** Starts the browser, and returns its one window. */
export async function startWebKit() {
    // The screen has only an abstract socket, which belongs to the namespace. A file could replace the machine's own.
    const screen = start("Xvfb -displayfd 1 -nolisten unix -screen 0 1440x900x24".split(" "));
    const [, display] = await screen.says(/^(\d+)$/m);
    const withoutGraphicsCard = { WEBKIT_DISABLE_COMPOSITING_MODE: "1", WEBKIT_DISABLE_DMABUF_RENDERER: "1" };
    start(["WebKitWebDriver", `--port=${PORT}`], { DISPLAY: `:${display}`, NO_AT_BRIDGE: "1", ...withoutGraphicsCard });
    await until(() => fetch(`http://127.0.0.1:${PORT}/status`));
    const { sessionId } = await post("/session", {
        capabilities: { alwaysMatch: { timeouts: { script: SCRIPT_MS } } },
    });
    const ask = (path, body) => post(`/session/${sessionId}/${path}`, body);
    const find = async (value) => (await ask("element", { using: "css selector", value }))[ELEMENT];
    /** Calls a function in the page, and awaits its result. */
    const evaluate = (code, ...args) => ask("execute/sync", { script: `return (${code})(...arguments)`, args });
    const text = () => evaluate(() => document.body.innerText);
    return {
        evaluate,
        text,
        visit: (url) => ask("url", { url }),
        reload: () => ask("refresh"),
        type: async (selector, text) => ask(`element/${await until(() => find(selector))}/value`, { text }),
        see: (pattern) => until(async () => assert.match(await text(), pattern)),
    };
}
