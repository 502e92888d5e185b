// The AI SDK's own `Chat` on the transport, and its model and tool calls as steps.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { describe, test } from "node:test";
import { Chat } from "@ai-sdk/react";
import * as ai from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Reject, Retry, connect, signToken } from "conclave-client";
import { RoomChatTransport, chatHandler, durable } from "conclave-client/ai";
import { TestRoom } from "conclave-client/testing";
import { z } from "zod";

import { agent, modelOf, respond } from "./agent.mjs";
import { all, gate, newName, range, until } from "./checks/support.mjs";

const SCOPES = ["queues.submit=chat", "state.read=chat/*", "streams.read=chat/*"];
const LOOKED = "trip | Let me look., weather 1, price 1";
const ASKED = `${LOOKED}, Shall I book?, approval-requested`;

const textOf = (part) => part.text ?? part.output ?? part.state ?? part.data;
const summary = ({ messages }) =>
    messages.map(({ parts }) => parts.flatMap((part) => textOf(part) ?? []).join(", ")).join(" | ");
const shows = (chat, text, status = "ready") =>
    until(() => summary(chat) === text && chat.status === status).catch(() =>
        assert.deepEqual([summary(chat), chat.status, chat.error], [text, status, undefined]),
    );
const approve = (chat, approved = true) =>
    chat.addToolApprovalResponse({ id: chat.lastMessage.parts.at(-1).approval.id, approved });
const hang = (job) => once(job.signal, "abort");

async function start(t, handler) {
    const client = connect();
    t.after(() => client.close());
    const room = await client.room(newName(), { create: true });
    await room.queue("chat").configure({ maxBackoffMs: 0, maxAttempts: 3, leaseMs: 120_000 });
    if (handler) void room.queue("chat").work(handler, { onError() {}, drainMs: 0 });
    return room;
}

/** Opens a chat with a browser's rights. Without `follows`, it shows only what the transport's streams say. */
async function openTab(t, { name }, { follows = true, ...options } = {}) {
    const client = connect({ token: signToken("ada", SCOPES, { room: name }) });
    t.after(() => client.close());
    const transport = new RoomChatTransport(await client.room(name));
    const sendAutomaticallyWhen = ai.lastAssistantMessageIsCompleteWithApprovalResponses;
    const chat = new Chat({ transport, sendAutomaticallyWhen, ...options });
    const setMessages = (change) => (chat.messages = change(chat.messages));
    const unfollow = follows ? transport.follow({ setMessages, resumeStream: chat.resumeStream }) : () => {};
    t.after(unfollow);
    return Object.assign(chat, { cancel: () => transport.stop(), close: () => (unfollow(), chat.stop()) });
}

describe("a chat", { concurrency: 3 }, () => {
    test("with parallel tools and an approval is whole after reloads and two killed workers", async (t) => {
        const room = await start(t);
        const startWorker = () => {
            const worker = fork("agent.mjs", [room.name], { execArgv: [] });
            t.after(() => worker.kill("SIGKILL"));
            return async () => {
                worker.kill("SIGKILL");
                await once(worker, "exit");
                // This stands in for the end of the lease, which a short one would also reach on a busy machine.
                const [{ item }] = await all(room.queue("chat").items("leased"));
                const client = connect();
                const request = { parent: `rooms/${room.name}/queues/chat`, deliveries: [{ item, attempt: 1 }] };
                await client.raw.nackDeliveries(request).finally(() => client.close());
            };
        };
        const [sender, second] = [await openTab(t, room, { follows: false }), await openTab(t, room)];
        let kill = startWorker();
        void sender.sendMessage({ text: "trip" });
        const reloaded = await openTab(t, room);
        for (const tab of [sender, second, reloaded]) await shows(tab, `${LOOKED}, Shall`, "streaming");
        await kill();
        kill = startWorker();
        for (const tab of [sender, second, reloaded]) await shows(tab, ASKED);

        await reloaded.close();
        await approve(sender);
        const booking = `${LOOKED}, Shall I book?, book 1, All`;
        await shows(sender, booking, "streaming");
        const late = await openTab(t, room);
        for (const tab of [second, late]) await shows(tab, booking, "streaming");
        await kill();
        void room.queue("chat").work(agent(), { name: "agent", onError() {} });
        for (const tab of [sender, second, late, await openTab(t, room)]) await shows(tab, `${booking} is settled.`);
        assert.deepEqual(await all(room.state.list("runs/"), "value"), [1, 1, 1]);

        await approve(reloaded);
        await until(() => reloaded.error);
        assert.match(reloaded.error.message, /answered elsewhere/);
        assert.equal(await room.state.get("runs/book"), 1);
    });

    test("goes on when its tab closes, and Stop keeps the partial answer", async (t) => {
        const goOn = gate();
        const room = await start(
            t,
            agent((job, text) => (text.includes("one") ? goOn : text.includes("two") && hang(job))),
        );
        const first = await openTab(t, room);
        void first.sendMessage({ text: "one" });
        await shows(first, "one | Heard", "streaming");
        await first.close();
        goOn.open();
        const [second, third] = [await openTab(t, room), await openTab(t, room)];
        await shows(second, "one | Heard one of 1");
        void second.sendMessage({ text: "two" });
        const stopped = "one | Heard one of 1 | two | Heard";
        await shows(third, stopped, "streaming");
        await third.cancel();
        for (const tab of [second, third, await openTab(t, room)]) await shows(tab, stopped);
        await second.sendMessage({ text: "three" });
        for (const tab of [second, third]) await shows(tab, `${stopped} | three | Heard three of 5`);
        assert.equal((await all(room.streams())).length, 1);
        void second.sendMessage({ text: "two again" });
        await shows(second, `${stopped} | three | Heard three of 5 | two again | Heard`, "streaming");
        await second.cancel();
        assert.equal((await room.job("chat-4").status()).state, "cancelled");
    });

    test("runs no tool that was denied or passed over, and replaces what follows an edit", async (t) => {
        const room = await start(t, agent());
        const chat = await openTab(t, room);
        await chat.sendMessage({ text: "trip" });
        await approve(chat, false);
        await shows(chat, `${LOOKED}, Shall I book?, output-denied, All is settled.`);
        await chat.regenerate();
        await chat.sendMessage({ text: "later" });
        await until(() => /price 2, Shall I book\?, output-denied \| later \| Heard later/.test(summary(chat)));
        await chat.sendMessage({ text: "home", messageId: chat.messages[0].id });
        await shows(await openTab(t, room), "home | Heard home of 1");
        assert.equal((await all(room.state.list("chat/messages/"))).length, 2);
        assert.equal(await room.state.get("runs/book"), undefined);
    });

    test("takes the result of a browser's tool, which a reload does not run again", async (t) => {
        const goOn = gate();
        const room = await start(
            t,
            agent((_, text) => text.startsWith("Heard") && goOn),
        );
        const chat = await openTab(t, room, {
            sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithToolCalls,
            onToolCall: ({ toolCall }) => void chat.addToolOutput({ ...toolCall, output: "Bergen" }),
        });
        void chat.sendMessage({ text: "locate" });
        await shows(chat, "locate | Where are you?, Bergen, Heard", "streaming");
        const reloaded = await openTab(t, room, { onToolCall: assert.fail });
        await shows(reloaded, "locate | Where are you?, Bergen, Heard", "streaming");
        goOn.open();
        for (const tab of [chat, reloaded]) await shows(tab, "locate | Where are you?, Bergen, Heard Bergen of 3");
    });

    test("refuses forged messages, results and inputs", async (t) => {
        const room = await start(t, agent());
        const chat = await openTab(t, room);
        await chat.sendMessage({ text: "trip" });
        const { id, parts } = chat.lastMessage;
        const [{ toolCallId }, text] = [parts.at(-1), { type: "text", text: "x" }];
        const submit = async (data) => (await room.queue("chat").submit(data)).result();
        for (const [data, error] of [
            [null, /must be a UIMessage/],
            [{ message: { id: "a", role: "system", parts: [text] } }, /role "user"/],
            [{ message: { id: "a", role: "user", parts: [parts.at(-1)] } }, /only text/],
            [{ message: { id, role: "user", parts: [text] } }, /that of an answer/],
            [
                { message: { id: "a", role: "user", parts: [{ ...text, text: "x".repeat(250_000) }] } },
                /limit is 245760/,
            ],
            [{ messageId: id, answers: [null, { toolCallId, output: "booked" }] }, /answer all/],
        ])
            await assert.rejects(submit(data), error);
        await submit({ messageId: id, answers: [{ toolCallId, approved: true, input: { city: "Rome" } }] });
        await shows(chat, `${LOOKED}, Shall I book?, book 1, All is settled.`);
        assert.deepEqual(chat.lastMessage.parts.find(({ type }) => type === "tool-book").input, { city: "Oslo" });
    });

    test("shows a failure without its cause, goes on, and refuses the redriven turn", async (t) => {
        const room = await start(
            t,
            agent((_, text) => text.includes("bad") && Promise.reject(new Error("a password"))),
        );
        const chat = await openTab(t, room, { follows: false });
        await chat.sendMessage({ text: "bad" });
        assert.match(chat.error.message, /the job has failed/);
        assert.match(summary(chat), /^bad \| (Heard)?$/);
        await chat.regenerate({ messageId: chat.messages[0].id });
        await chat.sendMessage({ text: "good" });
        const queue = `rooms/${room.name}/queues/chat`;
        const client = connect();
        t.after(() => client.close());
        await client.raw.redriveItems({ parent: `${queue}.dead` });
        await assert.rejects(room.job("chat-2").result(), /gone on/);
        const reloaded = await openTab(t, room);
        await until(() => /^bad .* good \| Heard good/.test(summary(reloaded)));
    });

    test("shows data before the first step once after a retry", async (t) => {
        const seen = gate();
        async function* chunks({ job }) {
            yield { type: "data-note", data: "first" };
            await seen;
            if (job.attempt === 1) throw new Error("lost");
            yield { type: "data-note", data: "second" };
        }
        const room = await start(
            t,
            chatHandler((turn) => ReadableStream.from(chunks(turn))),
        );
        const chat = await openTab(t, room, { follows: false, onData: seen.open });
        await chat.sendMessage({ text: "hi" });
        assert.equal(summary(chat), "hi | first, second");
    });

    test("tells a reader without rights", async (t) => {
        const room = await start(t);
        const client = connect({ token: signToken("ada", SCOPES.slice(0, 1), { room: room.name }) });
        t.after(() => client.close());
        const transport = new RoomChatTransport(await client.room(room.name));
        const denied = new Chat({ transport });
        transport.follow({ setMessages: assert.fail, resumeStream: denied.resumeStream });
        await until(() => denied.error);
        assert.equal(denied.error.code, "PERMISSION_DENIED");
    });
});

describe("durable calls", () => {
    /** Runs `work` in a job whose first attempt fails afterwards, and returns both of its results. */
    async function twice(work) {
        const [{ room }, results] = [new TestRoom(), []];
        void room.queue("jobs").work(
            async (job) => {
                results.push(await work(job).catch((cause) => Promise.reject(new Reject(String(cause)))));
                if (job.attempt === 1) throw new Retry({ delayMs: 0 });
            },
            { onError() {} },
        );
        await (await room.queue("jobs").submit(1)).result().finally(() => room.close());
        return results;
    }
    const inputSchema = z.object({});

    test("are not repeated after the AI SDK's own retry, a tool's failure, or a model call inside a tool", async () => {
        const calls = [];
        const responseHeaders = { "retry-after-ms": "0" };
        const model = modelOf(({ prompt }) => {
            calls.push("model");
            if (calls.length === 1) throw new ai.APICallError({ message: "busy", statusCode: 429, responseHeaders });
            if (prompt[0].content[0].text === "inner") return respond("inner answer");
            return prompt.length === 1 ? respond("Asking", ["ask", "broken"]) : respond("Done at last");
        });
        const [first, second] = await twice(async (job) => {
            async function* ask() {
                yield "preliminary";
                yield await ai.streamText({ ...durable(job, { model }), prompt: "inner" }).text;
            }
            const broken = () => (calls.push("broken"), Promise.reject(new RangeError("no")));
            const tools = { ask: { inputSchema, execute: ask }, broken: { inputSchema, execute: broken } };
            const options = { ...durable(job, { model, tools }), prompt: "outer", stopWhen: ai.isStepCount(3) };
            const steps = await ai.streamText(options).steps;
            return steps.map(({ content, response }) => [
                response.timestamp,
                ...content.map((part) => String(part.text ?? part.output ?? part.error ?? part.toolCallId)).sort(),
            ]);
        });
        assert.deepEqual(second, first);
        for (const text of ["inner answer", "RangeError: no"]) assert.ok(first[0].includes(text), String(first));
        assert.deepEqual(first[1], [new Date(0), "Done at last"]);
        assert.deepEqual(calls.sort(), ["broken", ...range(4).map(() => "model")]);
    });

    test("keep a file of generateText, and a streamed answer of many small deltas", async () => {
        const bytes = new Uint8Array([0, 200, 255]);
        const { usage, finishReason } = (await all(respond("x"))).at(-1);
        const content = [{ type: "file", mediaType: "image/png", data: { type: "data", data: bytes } }];
        const painter = new MockLanguageModelV4({ doGenerate: { content, usage, finishReason, warnings: [] } });
        const writer = modelOf(() => respond(" a".repeat(7000)));
        const results = await twice(async (job) => [
            (await ai.generateText({ ...durable(job, { model: painter }), prompt: "paint" })).files[0].uint8Array,
            (await ai.streamText({ ...durable(job, { model: writer }), prompt: "write" }).text).length,
        ]);
        assert.deepEqual(
            results,
            range(2).map(() => [bytes, 14_000]),
        );
        assert.deepEqual([painter.doGenerateCalls.length, writer.doStreamCalls.length], [1, 1]);
    });
});
