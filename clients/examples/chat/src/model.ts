// A real model, or without a key a script that reads the notes and files, and then asks to add a note.

import { openai } from "@ai-sdk/openai";
import { simulateReadableStream } from "ai";
import { MockLanguageModelV4 } from "ai/test";

const scripted = new MockLanguageModelV4({
    async doStream({ prompt }) {
        const turn = prompt.slice(prompt.findLastIndex(({ role }) => role === "user"));
        const said = (turn[0].content as { text?: string }[])[0].text;
        const script: [text: string, tools: object][] = [
            [`You said “${said}”. I am only a script. Let me read what we have.`, { readNotes: {}, readFiles: {} }],
            ["Try a reload, a second tab or Stop. May I take a note?", { editNotes: { markdown: `- **${said}**` } }],
            ["That is all I can do without `OPENAI_API_KEY`.", {}],
        ];
        const [text, tools] = script[Math.min(turn.filter(({ role }) => role === "tool").length, 2)];
        const chunks = [
            { type: "text-start", id: "text" },
            ...text.split(/(?= )/).map((delta) => ({ type: "text-delta", id: "text", delta })),
            { type: "text-end", id: "text" },
            ...Object.entries(tools).map(([toolName, input]) => {
                return { type: "tool-call", toolCallId: crypto.randomUUID(), toolName, input: JSON.stringify(input) };
            }),
            { type: "finish", finishReason: { unified: "stop" }, usage: { inputTokens: {}, outputTokens: {} } },
        ];
        return { stream: simulateReadableStream({ chunks: chunks as never[], chunkDelayInMs: 100 }) };
    },
});

export const model = process.env.OPENAI_API_KEY ? openai.chat(process.env.CHAT_MODEL ?? "gpt-5-mini") : scripted;
