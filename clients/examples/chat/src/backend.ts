// Serves the page, and gives it a token for one chat.

import { readFile } from "node:fs/promises";
import { type ServerResponse, createServer } from "node:http";
import { connect, signToken } from "conclave-client";

const SCOPES = ["queues.submit=prompts", "streams.read=answers/*", "state=turns/*", "files=uploads/*", "sync=notes"];
const FILES: Record<string, string> = { "/": "text/html", "/page.js": "text/javascript", "/style.css": "text/css" };
const port = Number(process.env.PORT ?? 3000);
const client = connect({ token: () => signToken("backend", ["rooms.write"], { rooms: "chat-*" }) });

async function serve(path: string, response: ServerResponse): Promise<unknown> {
    const room = /^\/join\/(chat-[0-9a-f-]{36})$/.exec(path)?.[1];
    if (room) {
        // Check here who the user is, and that the chat is theirs.
        const token = signToken("guest", SCOPES, { room, ttlMs: 600_000 });
        await (await client.room(room, { create: true })).close();
        return response.end(JSON.stringify({ address: process.env.CONCLAVE_ADDRESS, token }));
    }
    if (!FILES[path]) return response.writeHead(404).end();
    const content = await readFile(new URL(path.slice(1) || "index.html", import.meta.url));
    return response.writeHead(200, { "content-type": FILES[path] }).end(content);
}

createServer(({ url = "" }, response) =>
    serve(url.replace(/\?.*/, ""), response).catch((error: unknown) => {
        console.error(error);
        response.writeHead(503).end();
    }),
).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}`));
