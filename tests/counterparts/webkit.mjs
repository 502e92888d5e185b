// Uses the console and the TypeScript library in WebKitGTK, which has Safari's engine but another network library.

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";

import { ROOT, esbuild, stage } from "../../crates/server/page/web/build/stage.mjs";
import { temporaryFolder, until } from "../console/rig/support.mjs";
import { startDev } from "./stage.mjs";
import { ENTER, startWebKit } from "./webdriver.mjs";

const SCREENS = ["queues", "state", "documents", "messages", "files", "tables", "schedules", "people", "settings"];
/** The page with the library's own checks. They reach `rig.mjs` through the page's server. */
const PAGE = `
    import { checks, onlyInNode, runCheck } from "./clients/typescript/test/checks.mjs";
    const rig = async (...call) => (await fetch("/rig", { method: "POST", body: JSON.stringify(call) })).json();
    window.names = Object.keys(checks).filter((name) => !onlyInNode.has(name) && !name.includes("nginx"));
    window.runCheck = (name) => runCheck(name, rig).catch((error) => error + "\\n" + error.stack);`;

const [dev, window] = await Promise.all([startDev(), startWebKit()]);
const roomUrl = (screen) => `${dev.address}/console/p/default/rooms/lab/${screen}`;

async function read(path) {
    const headers = { authorization: `Bearer ${dev.token}` };
    return (await fetch(`${dev.address}/v1/rooms/lab/${path}`, { headers })).json();
}

async function bundlePage() {
    const work = temporaryFolder();
    stage(work);
    const [source, tests] = ["./clients/typescript/src", "clients/typescript/test"];
    for (const name of ["checks", "checks.mjs"])
        cpSync(`${ROOT}/${tests}/${name}`, `${work}/${tests}/${name}`, { recursive: true });
    const { outputFiles } = await esbuild.build({
        stdin: { contents: PAGE, resolveDir: work },
        absWorkingDir: work,
        alias: { "conclave-client": `${source}/index.ts`, "conclave-client/api": `${source}/generated/api.ts` },
        bundle: true,
        write: false,
    });
    return outputFiles[0].text;
}

/** Serves that page from another origin than the gateway's, and returns its URL. */
async function servePage() {
    const CONCLAVE_API_KEY = await dev.conclave("keys", "create");
    Object.assign(process.env, dev.variables, { CONCLAVE_API_KEY, CONCLAVE_TOKEN: dev.token });
    const [{ rig }, script] = await Promise.all([import("../../clients/typescript/test/rig.mjs"), bundlePage()]);
    const server = createServer(async (request, response) => {
        if (request.url === "/page.js") return response.end(script);
        if (request.url !== "/rig")
            return response
                .setHeader("content-type", "text/html; charset=utf-8")
                .end(`<!doctype html><script src="page.js"></script>`);
        const [action, ...values] = await json(request);
        response.end(JSON.stringify((await rig[action](...values)) ?? null));
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    return `http://127.0.0.1:${server.address().port}/`;
}

test("a person signs in with a token, sees messages live, posts one, and stays signed in", async () => {
    await dev.conclave("room", "messaging", "post", "lab", "--text=before signing in");
    await window.visit(roomUrl("messages"));
    await window.type("input[type=password]", dev.token + ENTER);
    await window.see(/before signing in/);
    await dev.conclave("room", "messaging", "post", "lab", "--text=a live message");
    await window.see(/a live message/);
    await window.type("[aria-label=Message]", `typed in WebKit${ENTER}`);
    await until(async () => assert.match(await dev.conclave("room", "messaging", "history", "lab"), /typed in WebKit/));
    await window.reload();
    await window.see(/typed in WebKit/);
});

test("each screen of a room loads without an error, and leaving ends the person's presence", async () => {
    for (const screen of SCREENS) {
        await window.visit(roomUrl(screen));
        const hasLoaded = () =>
            Boolean(document.querySelector("main :is(table, .empty, .card)")) &&
            !document.querySelector("main [aria-busy=true]");
        await until(() => window.evaluate(hasLoaded));
        assert.equal(await window.evaluate(() => document.querySelector("[role=alert]")?.innerText ?? ""), "", screen);
    }
    await until(async () => (await read("participants")).participants.length === 1);
    await window.visit("about:blank");
    // The lease would take 90 seconds.
    await until(async () => (await read("participants")).participants.length === 0, 45_000);
});

test("the library's checks pass in a page of another origin", async (t) => {
    await window.visit(await servePage());
    const names = await window.evaluate(() => globalThis.names);
    assert.ok(names.length > 30);
    for (const name of names)
        await t.test(name, async () =>
            assert.equal(await window.evaluate((name) => globalThis.runCheck(name), name), null),
        );
});
