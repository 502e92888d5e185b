// Serves the page, and gives it a token for all chats of its user.

import { hash } from "node:crypto";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { signToken } from "conclave-client";

const CHAT = ["queues.submit=chat", "state.read=chat/*", "streams.read=chat/*"];
const SCOPES = [...CHAT, "rooms.list", "rooms.read", "rooms.write", "files=uploads/*", "sync=notes"];
const FILES: Record<string, string> = { "/": "text/html", "/page.js": "text/javascript", "/style.css": "text/css" };
const port = Number(process.env.PORT ?? 3000);

createServer(async ({ url = "", headers }, response) => {
    const path = url.replace(/\?.*/, "");
    if (path === "/token") {
        // Each browser is a user. Put your sign-in here.
        const secret = /\buser=([0-9a-f-]{36})/.exec(headers.cookie ?? "")?.[1] ?? crypto.randomUUID();
        const group = `chat-${hash("sha256", secret).slice(0, 32)}`;
        const token = signToken(group, SCOPES, { rooms: `${group}/*`, ttlMs: 600_000 });
        response.setHeader("set-cookie", `user=${secret}; HttpOnly; SameSite=Strict; Max-Age=31536000`);
        return response.end(JSON.stringify({ address: process.env.CONCLAVE_ADDRESS, group, token }));
    }
    if (!FILES[path]) return response.writeHead(404).end();
    const content = await readFile(new URL(path.slice(1) || "index.html", import.meta.url));
    return response.writeHead(200, { "content-type": FILES[path] }).end(content);
}).listen(port, "127.0.0.1", () => console.log(`Open http://127.0.0.1:${port}`));
