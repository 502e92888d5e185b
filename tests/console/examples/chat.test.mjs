// The example `clients/examples/chat`, on the packed library and the real AI SDK, in Chromium and in Firefox.
//
// The model is a scripted server with OpenAI's protocol. It holds each response after its first word.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { promisify } from "node:util";

import { ROOT } from "../../../crates/server/page/web/build/stage.mjs";
import { MARKUP, Node, after, assert, cluster, freeAddress, gone, look, open, press, project } from "../rig.mjs";
import { see, temporaryFolder, test, until } from "../rig.mjs";
import { startFirefox } from "../rig/firefox.mjs";

const LOOKED = ["Let me look.", "readNotes {}: output-available", "readFiles {}: output-available"];
const EDIT = `editNotes {"markdown":"## Plan\\n\\n- **Sail** early"}`;
/** The model's responses to the prompt "Plan", by the number of tool results that it has. */
const SCRIPT = {
    0: ["Let me look.", { readNotes: {}, readFiles: {} }],
    2: ["Shall I write?", { editNotes: { markdown: "## Plan\n\n- **Sail** early" } }],
    3: [`Written: ${MARKUP}`, {}],
};

const folder = temporaryFolder();
const example = join(folder, "app/chat");
const execute = promisify(execFile);
await execute(process.execPath, [join(ROOT, "clients/typescript/test/install.mjs"), folder]);
for (const script of ["build:page", "build:node"]) await execute("npm", ["run", "--offline", script], { cwd: example });

/** The requests to the model, each with its `messages`, its `response`, and the function `goOn`. */
const calls = [];
const model = createServer((request, response) => void answer(request, response)).listen(0, "127.0.0.1");
await once(model, "listening");
after(() => model.close().closeAllConnections());
const owner = await project("default");
const env = {
    CONCLAVE_ADDRESS: cluster.address,
    CONCLAVE_API_KEY: owner.key,
    OPENAI_API_KEY: "dummy",
    OPENAI_BASE_URL: `http://127.0.0.1:${model.address().port}`,
};
const worker = await run("worker", env);
const [, url] = await (await run("backend", env)).says(/Open (\S+)/);

async function run(program, env) {
    const PORT = (await freeAddress()).split(":")[1];
    const node = new Node([process.execPath, `${example}/dist/${program}.js`], { env: { PORT, ...env } });
    after(() => node.kill("SIGTERM"));
    return node.start();
}

async function answer(request, response) {
    const { messages } = JSON.parse(Buffer.concat(await request.toArray()));
    const turn = messages.slice(messages.findLastIndex(({ role }) => role === "user"));
    const results = turn.filter(({ role }) => role === "tool").map(({ content }) => content);
    const [text, tools] = turn[0].content === "Plan" ? SCRIPT[results.length] : [`Heard ${turn[0].content}`, {}];
    const send = (delta, finish_reason) =>
        response.write(`data: ${JSON.stringify({ choices: [{ index: 0, delta, finish_reason }] })}\n\n`);
    const [first, ...rest] = text.split(/(?= )/);
    send({ content: first });
    await new Promise((goOn) => calls.push({ messages, results, response, goOn }));
    for (const content of rest) send({ content });
    const tool_calls = Object.entries(tools).map(([name, input], index) => {
        return {
            index,
            id: crypto.randomUUID(),
            type: "function",
            function: { name, arguments: JSON.stringify(input) },
        };
    });
    send({ tool_calls }, tool_calls.length > 0 ? "tool_calls" : "stop");
    response.end("data: [DONE]\n\n");
}

/** Like `startFirefox`. The tabs belong to one new user. */
function startChromium() {
    let context;
    return async (url) => {
        const page = context ? await context.newPage() : await open(url, { allow: [cluster.address] });
        if (context) await page.goto(url);
        context = page.context();
        return page;
    };
}

// These functions use only what the pages of Playwright and Puppeteer have in common.

const addressOf = (page) => page.evaluate(() => location.href);
const textsOf = (page, selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent));
const has = (page, selector, text) => until(async () => (await textsOf(page, selector)).join().includes(text));

async function click(page, selector) {
    await page.bringToFront();
    await page.waitForSelector(selector);
    await page.click(selector);
}

async function ask(page, prompt) {
    await page.waitForSelector("form button:enabled");
    await click(page, "[name=prompt]");
    await page.keyboard.type(prompt);
    await page.keyboard.press("Enter");
}

/** Waits until each tab shows exactly these parts of messages. */
async function show(tabs, ...parts) {
    const partsOf = (tab) =>
        tab.evaluate(() =>
            [...document.querySelectorAll("article")]
                .reverse()
                .flatMap((one) => [...one.children].map((p) => p.textContent)),
        );
    for (const tab of tabs) await until(async () => assert.deepEqual(await partsOf(tab), parts));
}

/** Lets the model finish until the page shows `text`. A lease that was lost meanwhile repeats the model's call. */
async function finishCall(page, results, text) {
    await until(async () => {
        for (const call of calls) if (call.results.length === results) call.goOn();
        return (await textsOf(page, "article")).join().includes(text);
    });
}

async function roomOf(page) {
    const [, chat] = (await addressOf(page)).split("#");
    for await (const { id } of owner.client.rooms()) if (id.endsWith(chat)) return owner.client.room(id);
    throw new Error("the chat has no room");
}

for (const [browser, start] of Object.entries({ Chromium: startChromium, Firefox: startFirefox })) {
    test(`in ${browser}, an answer is whole after reloads and kills, and each of its tools ran once`, async () => {
        calls.length = 0;
        const openTab = await start();
        const page = await openTab(url);
        await click(page, ".tiptap");
        await page.keyboard.type("Be brief");
        const [tabs, room] = [[page, await openTab(await addressOf(page))], await roomOf(page)];
        const notes = room.richText("notes");
        await has(tabs[1], ".tiptap", "Be brief");
        await room.files.write("uploads/plan ü.txt", "Sail");
        await has(page, "aside", "plan ü.txt");

        /** Checks what both tabs show: at first, and after each disturbance. */
        async function survive(...parts) {
            await show(tabs, "Plan", ...parts);
            await page.reload();
            await show(tabs, "Plan", ...parts);
            await (await cluster.leaderOf(room.name)).kill();
            await room.state.add("served by another leader");
            await show(tabs, "Plan", ...parts);
            await cluster.heal();
            const isAnswering = !parts.at(-1).includes("approval-requested");
            await worker.kill();
            const count = calls.length;
            worker.start();
            if (isAnswering) await until(() => calls.length > count);
            await show(tabs, "Plan", ...parts);
        }

        await ask(page, "Plan");
        await finishCall(page, 0, "Shall");
        // A tool that ran again would read these changes.
        await notes.append("Later");
        await room.files.write("uploads/plan ü.txt", "Row");
        await survive(...LOOKED, "Shall");
        await finishCall(page, 2, "Allow");
        await survive(...LOOKED, "Shall I write?", `${EDIT}: approval-requestedAllowDeny`);
        assert.equal(await notes.markdown(), "Be brief\n\nLater");

        await click(page, ".tool button");
        const edited = [...LOOKED, "Shall I write?", `${EDIT}: output-available`];
        await survive(...edited, "Written:");
        await finishCall(page, 3, MARKUP);
        await show(tabs, "Plan", ...edited, `Written: ${MARKUP}`);
        for (const tab of tabs) await has(tab, "form button:enabled", "Send");
        await page.reload();
        await show(tabs, "Plan", ...edited, `Written: ${MARKUP}`);

        const [blocks, files, edit] = calls.at(-1).results;
        assert.deepEqual(
            [JSON.parse(blocks).map(({ markdown }) => markdown), JSON.parse(files), edit],
            [["Be brief"], { "uploads/plan ü.txt": "Sail" }, "done"],
        );
        assert.equal(await notes.markdown(), "Be brief\n\nLater\n\n## Plan\n\n- **Sail** early");
        for (const tab of tabs) await has(tab, ".tiptap h2 + ul strong", "Sail");
        if (browser === "Chromium") await look(page, "chat");
    });
}

test("the list has only the user's chats, the latest first, and a deleted one comes back", async () => {
    const page = await startChromium()(url);
    const lists = (...titles) =>
        until(async () => assert.deepEqual(await page.locator("nav div a").allTextContents(), titles));
    async function say(prompt) {
        await ask(page, prompt);
        await finishCall(page, 0, `Heard ${prompt}`);
    }
    await say("One");
    await page.getByText("New chat").click();
    await gone(page, "Heard One");
    await say("Two");
    await lists("Two", "One");
    await page.getByRole("link", { name: "One" }).click();
    await see(page, "Heard One");
    await say("Three");
    await lists("One", "Two");

    await press(page, "Delete One");
    await lists("Two");
    await press(page, "Undo");
    await page.getByRole("link", { name: "One" }).click();
    await show([page], "One", "Heard One", "Three", "Heard Three");
});

test("an upload shows in a second tab, whose Stop ends the model's call", async () => {
    calls.length = 0;
    const openTab = startChromium();
    const page = await openTab(url);
    await page.getByLabel("Upload").setInputFiles({ name: "a.txt", mimeType: "text/plain", buffer: Buffer.from("a") });
    const second = await openTab(page.url());
    await see(second, "a.txt");
    await ask(page, "Wait");
    await show([page, second], "Wait", "Heard");
    await Promise.all([once(calls.at(-1).response, "close"), press(second, "Stop")]);
    await has(page, "form button:enabled", "Send");
    await show([page, second], "Wait", "Heard");
});

test("without any setting, a script answers in a throwaway cluster, and takes a note", async () => {
    const [, url] = await (await run("start", { CONCLAVE_BIN: process.env.CONCLAVE_BIN })).says(/Open (\S+)/);
    const { address } = await (await fetch(`${url}/token`)).json();
    const page = await open(url, { allow: [address] });
    await ask(page, "Hello");
    await press(page, "Allow");
    await see(page.getByLabel("Notes"), "Hello");
    await see(page, "That is all");
});

test("the example has at most 300 lines, styles aside", () => {
    const texts = readdirSync(`${example}/src`)
        .filter((file) => !file.endsWith(".css"))
        .map((file) => readFileSync(`${example}/src/${file}`, "utf8"));
    assert.ok(texts.join("").match(/\n/g).length <= 300);
});
