// A model yields its answer in pieces.

import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { setTimeout } from "node:timers/promises";

export type Message = { role: "system" | "user" | "assistant"; content: string };

const { OPENAI_API_KEY, OPENAI_BASE_URL = "https://api.openai.com/v1", CHAT_MODEL = "gpt-4o-mini" } = process.env;
export const model = OPENAI_API_KEY ? real : scripted;

async function* scripted(messages: Message[], signal: AbortSignal): AsyncGenerator<string> {
    const script = `You said “${messages.at(-1)?.content}”. I am only a script, but try this while I write: reload the \
page, open it in a second tab, or press Stop. A real model would also read this:\n${messages[0]?.content.slice(0, 300)}`;
    for (const word of script.split(/(?= )/)) yield await setTimeout(100, word, { signal });
}

async function* real(messages: Message[], signal: AbortSignal): AsyncGenerator<string> {
    const headers = { authorization: `Bearer ${OPENAI_API_KEY}`, "content-type": "application/json" };
    const body = JSON.stringify({ model: CHAT_MODEL, messages, stream: true });
    const response = await fetch(`${OPENAI_BASE_URL}/chat/completions`, { method: "POST", headers, body, signal });
    if (!response.ok || !response.body) throw new Error(`the model answered with status ${response.status}`);
    for await (const line of createInterface(Readable.from(response.body))) {
        if (line === "data: [DONE]") return;
        if (line.startsWith("data:")) yield JSON.parse(line.slice(5)).choices[0]?.delta.content ?? "";
    }
    throw new Error("the model's answer broke off");
}
