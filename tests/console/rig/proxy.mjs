// A reverse proxy that serves a gateway below a path prefix.
//
// With CONSOLE_ASSETS, it serves the console from that folder, so that a change of a screen needs no Rust build.

import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { connect } from "node:net";
import { extname, join } from "node:path";
import { pipeline } from "node:stream";
import { gzipSync } from "node:zlib";

export const ASSETS = process.env.CONSOLE_ASSETS;
const TYPES = { ".js": "text/javascript", ".css": "text/css", ".woff2": "font/woff2", ".txt": "text/plain" };
const POLICY = new URL("../../../crates/server/page/web/content-policy.txt", import.meta.url);

/** Returns the proxy's URL, which ends in `prefix`. */
export async function startProxy(address, prefix = "") {
    const { hostname: host, port } = new URL(address);
    const inner = (url) => url.startsWith(`${prefix}/`) && url.slice(prefix.length);
    const server = createServer({ keepAliveTimeout: 0 }, (incoming, response) => {
        const { method, headers } = incoming;
        const path = inner(incoming.url);
        if (!path) return response.writeHead(404).end();
        const outgoing = request({ host, port, path, method, headers }, (answer) => {
            if (ASSETS && replace(path.split("?")[0], answer, response)) return answer.resume();
            response.writeHead(answer.statusCode, answer.headers).flushHeaders();
            pipeline(answer, response, () => {});
        });
        incoming.pipe(outgoing).on("error", () => response.destroy());
        response.on("close", () => response.writableEnded || outgoing.destroy());
    });
    server.on("upgrade", ({ url, headers }, socket) => {
        if (!inner(url)) return socket.destroy();
        const upstream = connect({ host, port, noDelay: true });
        const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
        upstream.write(`GET ${inner(url)} HTTP/1.1\r\n${lines.join("")}\r\n`);
        pipeline(socket, upstream, socket, () => {});
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${server.address().port}${prefix}`;
}

/** Answers from ASSETS in the gateway's place. Returns false for other paths than the console's. */
function replace(path, answer, response) {
    const name = /^\/console\/assets\/([\w-]+\.\w+)$/.exec(path)?.[1];
    if (name && existsSync(join(ASSETS, name))) {
        const headers = { "content-type": TYPES[extname(name)], "cache-control": "max-age=3600, immutable" };
        const content = readFileSync(join(ASSETS, name));
        if (name.endsWith(".woff2")) return response.writeHead(200, headers).end(content);
        // A gateway compresses too, and the size of the first screen depends on it.
        return response.writeHead(200, { ...headers, "content-encoding": "gzip" }).end(gzipSync(content));
    }
    if (!/^\/($|console\/(?!assets\/|sign-in\.json))/.test(path)) return false;
    const issuers = /connect-src 'self'([^;]*)/.exec(answer.headers["content-security-policy"])?.[1] ?? "";
    const policy = readFileSync(POLICY, "utf8").trim().replaceAll("\n", " ") + issuers;
    const assets = `${"../".repeat(path.split("/").length - 2)}console/assets`;
    response.writeHead(200, { "content-type": "text/html", "content-security-policy": policy });
    return response.end(readFileSync(join(ASSETS, "index.html"), "utf8").replaceAll("{assets}", assets));
}
