// Answers the prompts of all chats. If a worker dies, another starts its answer anew.

import { type Job, type Transaction, connect, signToken } from "conclave-client";

import { type Message, model } from "./model.js";
import { type Turn, answerPath, turnKey } from "./turn.js";

const SCOPES = ["queues.receive=prompts", "streams", "state", "files.read=uploads/*", "sync=notes"];
const client = connect({ token: () => signToken("assistant", SCOPES, { rooms: "chat-*" }) });

async function answer(job: Job<string>, tx: Transaction): Promise<void> {
    const question: Message = { role: "user", content: job.data };
    const messages = [await background(job), ...(await history(job)), question];
    let text = "";
    await job.room.stream(answerPath(job.id)).write(
        async (out) => {
            for await (const piece of model(messages, job.signal)) {
                text += piece;
                await out.append(piece);
            }
        },
        { job },
    );
    // These writes, the end of the stream and the job's acknowledgement are one transaction.
    tx.state.put(turnKey(job.id), { job: job.id, prompt: job.data } satisfies Turn);
    tx.state.put(`history/${turnKey(job.id)}`, [question, { role: "assistant", content: text }]);
}

async function history({ room }: Job<string>): Promise<Message[]> {
    const messages = [];
    for await (const { value } of room.state.list<Message[]>("history/", { reverse: true, limit: 20 }))
        messages.unshift(...value);
    return messages;
}

async function background({ room }: Job<string>): Promise<Message> {
    const notes = await room.document("notes");
    let content = `Notes: ${notes.doc.getText("text")}`;
    await notes.close();
    for await (const { path, contentType } of room.files.list("uploads/")) {
        const start = contentType.startsWith("text/") ? await room.files.read(path, { length: 20_000 }) : undefined;
        content += `\nFile ${path}: ${new TextDecoder().decode(start)}`;
    }
    return { role: "system", content };
}

const prompts = client.queue<string>("prompts", { rooms: "chat-*" });
await prompts.work(answer, { concurrency: 64, leaseMs: 5000, timeoutMs: 300_000 });
