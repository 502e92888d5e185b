// gRPC over Node's HTTP/2, with the connection settings of docs/resume.md.

import { type ClientHttp2Session, type SecureClientSessionOptions, connect, constants } from "node:http2";
import { connect as connectTcp, isIP } from "node:net";
import { connect as connectTls } from "node:tls";

import { type CallHead, type Transport, type Wire, type WireListener, unreachable } from "../transport.js";
import { errorOfTrailers } from "./status.js";

/** Time to connect, time between probes of the connection, and time for a probe's answer. */
const PATIENCE_MS = 5000;
const STREAM_WINDOW_BYTES = 2 << 20;
/** Large enough that paused streams do not block the others. */
const CONNECTION_WINDOW_BYTES = 1 << 30;
/** Node resets streams once a connection buffers this much. Its default of 10 is less than one upload needs. */
const MAX_BUFFERED_MEGABYTES = 1024;
/** Calls for each connection, below any gateway's or proxy's limit. Beyond that limit, calls would wait for watches. */
const MAX_CALLS = 100;

interface Link {
    session: ClientHttp2Session;
    calls: number;
    cut(reason: string): void;
}

export class Http2Transport implements Transport {
    #links = new Set<Link>();

    constructor(
        private readonly address: URL,
        private readonly tls: SecureClientSessionOptions,
    ) {}

    open({ path, headers }: CallHead, listener: WireListener): Wire {
        const isUsable = ({ session, calls }: Link) => !session.closed && !session.destroyed && calls < MAX_CALLS;
        const link = [...this.#links].find(isUsable) ?? this.#connect();
        const stream = link.session.request({
            ...headers,
            ":method": "POST",
            ":path": this.address.pathname + path,
            "content-type": "application/grpc",
            te: "trailers",
        });
        // Only a connection with calls keeps the process alive.
        if (link.calls++ === 0) link.session.ref();
        let trailers: Record<string, unknown> = {};
        const fail = (cause: unknown) => listener.end(unreachable(this.address, cause));
        const end = (cause: unknown = "the connection broke") =>
            "grpc-status" in trailers ? listener.end(errorOfTrailers(trailers)) : fail(cause);
        stream.on("response", (head) => {
            trailers = head;
            if (head[":status"] !== 200) fail(`HTTP status ${head[":status"]}`);
        });
        stream.on("trailers", (tail) => (trailers = tail));
        stream.on("data", listener.data);
        stream.on("error", (error: Error) => end(error.cause ?? error));
        stream.on("end", () => setImmediate(end));
        stream.on("close", () => {
            if (--link.calls === 0) link.session.unref();
            end();
        });
        return {
            write: (bytes) => stream.writable && stream.write(bytes),
            end: () => stream.end(),
            cancel: () => {
                stream.close(constants.NGHTTP2_CANCEL);
                stream.resume();
            },
            pause: () => stream.pause(),
            resume: () => stream.resume(),
        };
    }

    close(): void {
        for (const link of this.#links) link.cut("the client was closed");
    }

    #connect(): Link {
        const host = this.address.hostname.replace(/^\[|\]$/g, "");
        const port = Number(this.address.port);
        const servername = isIP(host) ? undefined : host;
        // We own the socket, because a destroyed session waits to flush its socket, which a dead peer never lets it do.
        const socket =
            this.address.protocol === "https:"
                ? connectTls({ ...this.tls, host, port: port || 443, servername, ALPNProtocols: ["h2"] })
                : connectTcp({ host, port: port || 80 });
        const session = connect(this.address, {
            createConnection: () => socket,
            settings: { initialWindowSize: STREAM_WINDOW_BYTES },
            maxSessionMemory: MAX_BUFFERED_MEGABYTES,
        });
        const cut = (reason: string) => {
            session.destroy(new Error(reason));
            socket.destroy();
        };
        let bytesRead = 0;
        const check = () => {
            if (socket.bytesRead === bytesRead) return cut(`silence for ${PATIENCE_MS} ms`);
            bytesRead = socket.bytesRead;
            // Node sends no pings after a GOAWAY, but still sends settings, which the peer must also answer.
            if (!session.destroyed && !session.pendingSettingsAck) session.settings({});
        };
        // `setImmediate` lets Node first read what arrived while the program was busy.
        const timer = setInterval(() => setImmediate(check), PATIENCE_MS).unref();
        const link = { session, calls: 0, cut };
        session.on("connect", () => session.destroyed || session.setLocalWindowSize(CONNECTION_WINDOW_BYTES));
        // Each stream reports the error.
        session.on("error", () => {});
        socket.on("close", () => {
            clearInterval(timer);
            this.#links.delete(link);
        });
        this.#links.add(link);
        return link;
    }
}
