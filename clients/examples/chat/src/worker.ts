// Answers in all chats. If a worker dies, another goes on after the last model or tool call that has finished.

import { type ToolSet, convertToModelMessages, isStepCount, streamText, toUIMessageStream, tool } from "ai";
import { ConditionFailed, type Job, connect, signToken } from "conclave-client";
import { chatHandler, durable } from "conclave-client/ai";
import { z } from "zod";

import { model } from "./model.js";

const SCOPES = ["queues.receive=chat", "streams", "state", "files.read=uploads/*", "sync=notes"];

const toolsOf = ({ room, key }: Job<unknown>): ToolSet => ({
    readNotes: tool({
        description: "Reads the shared notes, as blocks of Markdown with their ids.",
        inputSchema: z.object({}),
        execute: () => room.richText("notes").blocks(),
    }),
    readFiles: tool({
        description: "Reads the start of each uploaded text file.",
        inputSchema: z.object({}),
        async execute() {
            const texts: Record<string, string> = {};
            for await (const { path, contentType } of room.files.list("uploads/"))
                if (contentType.startsWith("text/"))
                    texts[path] = new TextDecoder().decode(await room.files.read(path, { length: 10_000 }));
            return texts;
        },
    }),
    editNotes: tool({
        description: "Appends Markdown to the notes, or puts it in place of the block with the id `replace`.",
        inputSchema: z.object({ markdown: z.string(), replace: z.string().optional() }),
        async execute({ markdown, replace }, { toolCallId }) {
            // A worker can die between this commit and the end of the step. The entry then stops a second edit.
            const edit = room.commit((tx) => {
                tx.state.put(`edits/${key}/${toolCallId}`, true, { ifAbsent: true, ttlMs: 86_400_000 });
                tx.richText("notes").edit(replace ? { replace, markdown } : { markdown });
            });
            return edit.then(
                () => "done",
                (error) => (error instanceof ConditionFailed ? "done before" : Promise.reject(error)),
            );
        },
    }),
});

const answer = chatHandler(async ({ job, messages }) => {
    const { stream } = streamText({
        ...durable(job, { model, tools: toolsOf(job) }),
        messages: await convertToModelMessages(messages),
        toolApproval: { editNotes: "user-approval" },
        stopWhen: isStepCount(10),
    });
    return toUIMessageStream({ stream });
});

const client = connect({ token: () => signToken("assistant", SCOPES, { rooms: "chat-*" }) });
await client.queue("chat", { rooms: "chat-*" }).work(answer, { concurrency: 64, leaseMs: 5000, timeoutMs: 300_000 });
