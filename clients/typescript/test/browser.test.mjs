import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import { after, describe, test } from "node:test";
import { connect, signToken } from "conclave-client";
import { build } from "esbuild";
import { chromium } from "playwright-core";

import { agent } from "./agent.mjs";
import { checks, onlyInNode } from "./checks.mjs";
import { all, gate, newName, until } from "./checks/support.mjs";
import { rig } from "./rig.mjs";

const HTML = `<!doctype html><meta charset="utf-8"><main></main><script src="page.js"></script>`;
/** Without DNS, the browser reaches only this machine. */
const args = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--disable-gpu", "--disable-dev-shm-usage"];

const { outputFiles } = await build({ entryPoints: ["page.mjs"], bundle: true, write: false });
const server = createServer(({ url }, response) => response.end(url === "/page.js" ? outputFiles[0].contents : HTML));
await once(server.listen(0, "127.0.0.1").unref(), "listening");
const executablePath = process.env.PATH.split(":")
    .map((folder) => `${folder}/chromium`)
    .find(existsSync);
const browser = await chromium.launch({ executablePath, args });
const uncaught = [];

async function openPage() {
    const page = await browser.newPage();
    page.on("pageerror", (error) => uncaught.push(error));
    await page.exposeFunction("rig", (action, ...values) => rig[action](...values));
    await page.goto(`http://127.0.0.1:${server.address().port}/`);
    return page;
}

const page = await openPage();

describe("in Chromium", () => {
    after(() => browser.close());

    describe("checks", { concurrency: 4 }, () => {
        for (const name of Object.keys(checks).filter((name) => !onlyInNode.has(name))) {
            test(name, { timeout: 90_000 }, () => page.evaluate((name) => window.runCheck(name), name));
        }
    });

    test("concurrent calls share a few requests, and open no WebSocket", async () => {
        const [own, opened] = [await openPage(), []];
        own.on("request", (request) => request.method() === "POST" && opened.push(request.url()));
        own.on("websocket", (socket) => opened.push(socket.url()));
        const sums = await own.evaluate((values) => window.addTogether(...values), [rig.settings(), newName(), 100]);
        assert.equal(new Set(sums).size, 100);
        assert.ok(opened.length < 20 && opened.every((url) => url.startsWith("http:")), String(opened));
    });

    test("two people see each other through the hooks, also after an outage", async () => {
        const [room, address, second] = [newName(), await rig.relay(), await openPage()];
        const shows = (text) => page.getByText(text, { exact: true }).waitFor();
        await page.evaluate((values) => window.render(...values), [{ ...rig.settings(), address }, room]);
        await second.evaluate((values) => window.render(...values), [rig.settings(), room]);
        await shows("2 here");
        await shows("connected 0 notes");
        rig.set(address, "down");
        await shows("connecting 0 notes");
        await second.getByText("Start").click();
        await second.getByText("Wave").click();
        rig.set(address, "up");
        for (const text of ["playing", "hello", "connected 1 notes"]) await shows(text);
        await second.goto("about:blank");
        await shows("1 here");
        await page.evaluate(() => window.root.unmount());
        assert.deepEqual(uncaught, []);
    });

    test("an outage opens no socket, and a page leaves its room although its socket has gone silent", async (t) => {
        const [client, name, address, own] = [connect(), newName(), await rig.relay(), await openPage()];
        t.after(() => client.close());
        const { presence } = await client.room(name, { create: true });
        const parent = `rooms/${name}`;
        await own.evaluate((values) => window.enter(...values), [{ ...rig.settings(), address }, name]);
        let [sockets, probes] = [0, 0];
        own.on("websocket", () => sockets++);
        own.on("requestfailed", (request) => (probes += request.method() === "POST"));
        rig.set(address, "down");
        await until(() => probes >= 2);
        assert.equal(sockets, 0);

        // The participant returns with another uid.
        const [first] = (await client.raw.listParticipants({ parent })).participants;
        await client.raw.detachParticipant({ name: first.name, uid: first.uid });
        rig.set(address, "up");
        await until(async () => (await all(presence.list())).length === 1);
        await own.evaluate(() => window.room.state.add("answered after the attachment"));
        await own.evaluate(() => window.room.state.add("answered after the attachment"));
        await own.evaluate(() => void (WebSocket.prototype.send = () => {}));
        await own.goto("about:blank");
        await until(async () => (await all(presence.list())).length === 0);
    });

    test("useChat goes on after unmounting and a reload, and opens 300 turns with five requests", async (t) => {
        const [client, name, own, goOn] = [connect(), newName(), await openPage(), gate()];
        t.after(() => (goOn.open(), client.close()));
        const room = await client.room(name, { create: true });
        const messages = Array.from({ length: 600 }, (_, n) => {
            return { id: `m${n}`, role: n % 2 ? "assistant" : "user", parts: [{ type: "text", text: `old ${n}` }] };
        });
        await Promise.all(messages.map((one, n) => room.state.put(`chat/messages/${`${n}`.padStart(7, "0")}`, one)));
        await room.state.put("chat/head", { job: "chat-0", length: 600, isOpen: false });
        void room.queue("chat").work(agent((_, text) => text.startsWith("Shall") && goOn));
        const token = signToken("ada", ["queues.submit=chat", "state.read=chat/*", "streams.read=chat/*"], {
            room: name,
        });
        const render = () =>
            own.evaluate((values) => window.renderChat(...values), [{ ...rig.settings(), token }, name]);
        const shows = (text) => own.getByText(text, { exact: true }).waitFor();

        await render();
        await shows("old 599");
        await own.getByRole("textbox").fill("trip");
        await own.keyboard.press("Enter");
        await shows("Shall");
        await own.evaluate(() => window.root.unmount());
        await own.reload();
        const opened = [];
        own.on("request", (request) => request.method() === "POST" && opened.push(request.url()));
        own.on("websocket", (socket) => opened.push(socket.url()));
        await render();
        await shows("Shall");
        assert.ok(opened.length <= 5, String(opened));
        goOn.open();
        await own.getByText("Allow").click();
        await shows("All is settled.");
        assert.deepEqual((await own.locator("li").allTextContents()).slice(599), [
            "old 599",
            "trip",
            "Let me look.weather: output-availableprice: output-available" +
                "Shall I book?book: output-availableAll is settled.",
        ]);
        assert.deepEqual(uncaught, []);
    });

    test("the list of a user's rooms loads after an outage, and stays through another", async (t) => {
        const [client, group, address, own] = [connect(), `Org:${newName()}/`, await rig.relay(), await openPage()];
        t.after(() => client.close());
        const shows = (text) => own.getByText(`rooms: ${text}`, { exact: true }).waitFor();
        const token = signToken("ada", ["rooms.list"], { rooms: `${group}*` });
        await client.room(`${group}B`, { create: true });
        rig.set(address, "down");
        await Promise.all([
            own.waitForEvent("console", (line) => line.text().includes("cannot be opened")),
            own.evaluate((settings) => window.renderRooms(settings), { address, token }),
        ]);
        await shows("loading");
        rig.set(address, "up");
        await shows("B");
        rig.set(address, "down");
        await client.room(`${group}A`, { create: true });
        await shows("B");
        rig.set(address, "up");
        await shows("A,B");
        assert.deepEqual(uncaught, []);
    });

    test("the provider retries, switches and signs out, and setters show at once and keep their order", async () => {
        const [org, address, chats] = [newName(), await rig.relay(), await openPage()];
        const shows = (text) => chats.getByText(text, { exact: true }).waitFor();
        const visit = (chat) => chats.evaluate((id) => window.visit(id), `Org:${org}/${chat}`);
        rig.set(address, "down");
        await chats.evaluate((values) => window.startChats(...values), [address, rig.key()]);
        await Promise.all([
            chats.waitForEvent("console", (line) => line.text().includes("cannot be opened")),
            visit("A"),
        ]);
        await shows("opening");
        rig.set(address, "up");
        await shows("list of 0");

        rig.set(address, "down");
        const appended = chats.evaluate(() =>
            Promise.all([..."12345678"].map((n) => window.set((old = []) => [...old, n]))),
        );
        await shows("list 12345678 of 1");
        rig.set(address, "up");
        await appended;
        await assert.rejects(
            chats.evaluate(() => window.set(["x".repeat(300_000)])),
            /TooLarge/,
        );
        await shows("list 12345678 of 1");
        assert.deepEqual(
            await chats.evaluate(() => [...new Set(window.shown.slice(1).filter((text) => text[0] !== "x"))]),
            ["12345678"],
        );

        await visit("B");
        await shows("list of 0");
        await visit("A");
        await shows("list 12345678 of 1");
        await chats.evaluate(() => (window.isSignedOut = true));
        await shows("SignedOut");
    });
});
