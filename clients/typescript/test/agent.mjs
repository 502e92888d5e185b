// A scripted travel agent for the AI SDK. As a program, it works on the chat of the room in its argument.

import { convertToModelMessages, isStepCount, streamText, toUIMessageStream, tool } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { connect } from "conclave-client";
import { chatHandler, durable } from "conclave-client/ai";
import { z } from "zod";

const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } };

/** Yields a model's response. It awaits `pause` after the first word. */
export async function* respond(text, toolNames = [], pause = () => {}) {
    const [first, ...words] = text.split(/(?= )/);
    yield { type: "response-metadata", timestamp: new Date(0) };
    yield { type: "text-start", id: "t" };
    yield { type: "text-delta", id: "t", delta: first };
    await pause();
    for (const delta of words) yield { type: "text-delta", id: "t", delta };
    yield { type: "text-end", id: "t" };
    for (const toolName of toolNames)
        yield { type: "tool-call", toolCallId: crypto.randomUUID(), toolName, input: '{"city":"Oslo"}' };
    yield { type: "finish", usage, finishReason: { unified: toolNames.length > 0 ? "tool-calls" : "stop" } };
}

export const modelOf = (script) =>
    new MockLanguageModelV4({ doStream: async (call) => ({ stream: ReadableStream.from(await script(call)) }) });

/**
 * Answers "trip" with two parallel tools and one that needs approval, "locate" with a tool of the browser, and anything
 * else with an echo. It awaits `pause(job, text)` inside each response, and counts the tools' runs in the room.
 */
export function agent(pause = () => {}) {
    return chatHandler(async ({ job, messages }) => {
        const inputSchema = z.object({ city: z.string() });
        const counted = (name) =>
            tool({ inputSchema, execute: async () => `${name} ${await job.room.state.add(`runs/${name}`)}` });
        const tools = Object.fromEntries(["weather", "price", "book"].map((name) => [name, counted(name)]));
        const model = modelOf(({ prompt }) => {
            const start = prompt.findLastIndex(({ role }) => role === "user");
            const question = prompt[start].content[0].text;
            const results = prompt.slice(start).flatMap(({ role, content }) => (role === "tool" ? content : []));
            const say = (text, calls) => respond(text, calls, () => pause(job, text));
            if (question === "locate" && results.length === 0) return say("Where are you?", ["locate"]);
            if (question !== "trip") return say(`Heard ${results[0]?.output.value ?? question} of ${prompt.length}`);
            if (results.length === 0) return say("Let me look.", ["weather", "price"]);
            return results.length === 2 ? say("Shall I book?", ["book"]) : say("All is settled.");
        });
        const { stream } = streamText({
            ...durable(job, { model, tools: { ...tools, locate: tool({ inputSchema }) } }),
            messages: await convertToModelMessages(messages),
            toolApproval: { book: "user-approval" },
            stopWhen: isStepCount(5),
            onError() {},
        });
        return toUIMessageStream({ stream });
    });
}

if (import.meta.main) {
    process.on("disconnect", () => process.exit());
    const room = await connect().room(process.argv[2]);
    const hangs = (job, text) => job.attempt === 1 && text !== "Let me look.";
    const handler = agent((job, text) => hangs(job, text) && new Promise(() => {}));
    // A namesake takes over what the host has sent to a killed worker before it has noticed the death.
    await room.queue("chat").work(handler, { name: "agent" });
}
