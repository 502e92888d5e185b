// The example `clients/examples/chat`, with a model whose pieces the test releases.

import { on, once } from "node:events";
import { cpSync, readFileSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";

import { ROOT, esbuild } from "../../crates/server/page/web/build/stage.mjs";
import {
    LIBRARY,
    MARKUP,
    Node,
    after,
    assert,
    cluster,
    freeAddress,
    gone,
    look,
    open,
    press,
    project,
    see,
    test,
    until,
} from "./rig.mjs";
import { FOR_NODE } from "./rig/library.mjs";
import { field } from "./steps.mjs";

const source = join(dirname(LIBRARY), "chat");
cpSync(join(ROOT, "clients/examples/chat/src"), source, { recursive: true });
await build(["page.tsx", "style.css", "index.html"], "index", { loader: { ".html": "copy" }, jsx: "automatic" });
await build(["backend.ts", "worker.ts", "start.ts"], "node", { ...FOR_NODE, outExtension: { ".js": ".mjs" } });

const model = createServer().listen(0, "127.0.0.1");
const requests = on(model, "request");
await once(model, "listening");
after(() => model.close().closeAllConnections());
const env = {
    CONCLAVE_ADDRESS: cluster.address,
    CONCLAVE_API_KEY: (await project("default")).key,
    OPENAI_API_KEY: "dummy",
    OPENAI_BASE_URL: `http://127.0.0.1:${model.address().port}`,
};
const worker = await run("worker", env);
const page = await visit(await run("backend", env));
const second = await open(page.url(), { allow: [cluster.address] });

function build(entryPoints, main, options) {
    const modules = Object.entries({ "": main, "/react": "react", "/testing": "testing" });
    const alias = Object.fromEntries(
        modules.map(([name, file]) => [`conclave-client${name}`, `../clients/typescript/src/${file}.ts`]),
    );
    return esbuild.build({
        absWorkingDir: source,
        entryPoints,
        alias,
        outdir: "../chat-dist",
        bundle: true,
        ...options,
    });
}

async function run(program, env) {
    const PORT = (await freeAddress()).split(":")[1];
    const node = new Node([process.execPath, `${source}-dist/${program}.mjs`], { env: { PORT, ...env } });
    after(() => node.kill("SIGTERM"));
    return node.start();
}

async function visit(backend) {
    const [, url] = await backend.says(/Open (\S+)/);
    const { address } = await (await fetch(`${url}/join/chat-${crypto.randomUUID()}`)).json();
    return open(url, { allow: [address] });
}

async function ask(page, prompt) {
    await field(page, "Prompt").fill(prompt);
    await press(page, "Send");
}

async function nextCall() {
    const [request, response] = (await requests.next()).value;
    const say = (content) => response.write(`data: ${JSON.stringify({ choices: [{ delta: { content } }] })}\n\n`);
    return { ...JSON.parse(Buffer.concat(await request.toArray())), response, say };
}

async function bothShow(text) {
    for (const tab of [page, second])
        await until(async () => assert.equal(await tab.locator(".answer").first().textContent(), text) ?? true);
}

test("an answer is whole and has no piece twice after a reload, and after the loss of worker or leader", async () => {
    await ask(page, "Count");
    let call = await nextCall();
    call.say("eins ");
    await bothShow("eins ");
    await page.reload();
    call.say("zwei ");
    await bothShow("eins zwei ");

    await worker.kill();
    worker.start();
    call = await nextCall();
    call.say("one ");
    await bothShow("one ");

    const leader = await cluster.leaderOf(page.url().split("#")[1]);
    call.say("two ");
    await leader.kill();
    call.say(MARKUP);
    call.response.end("data: [DONE]\n\n");
    await Promise.all([gone(page, "Stop"), gone(second, "Stop")]);
    await page.reload();
    await bothShow(`one two ${MARKUP}`);
});

test("the model gets notes, uploads and history, and Stop ends its call", async () => {
    await field(page, "Notes").fill("Be brief");
    await until(async () => (await field(second, "Notes").inputValue()) === "Be brief");
    await field(page, "Upload").setInputFiles({
        name: "plan ü.txt",
        mimeType: "text/plain",
        buffer: Buffer.from("Sail"),
    });
    await see(second, "plan ü.txt");
    await ask(page, "Again");
    const { messages, say, response } = await nextCall();
    assert.deepEqual(
        messages.map(({ content }) => content),
        ["Notes: Be brief\nFile uploads/plan ü.txt: Sail", "Count", `one two ${MARKUP}`, "Again"],
    );
    say("Well");
    await bothShow("Well");
    await look(page, "chat");
    await Promise.all([once(response, "close"), press(second, "Stop")]);
    await see(page, "Stopped");
    await bothShow("Well");
});

test("without any setting, a script answers in a throwaway cluster", async () => {
    const own = await visit(await run("start", { CONCLAVE_BIN: process.env.CONCLAVE_BIN }));
    await ask(own, "Hello");
    await see(own, "You said “Hello”");
});

test("the example has at most 300 lines, styles aside", () => {
    const texts = readdirSync(source)
        .filter((file) => !file.endsWith(".css"))
        .map((file) => readFileSync(join(source, file), "utf8"));
    assert.ok(texts.join("").match(/\n/g).length <= 300);
});
