// Calls as a browser makes them: gRPC-Web for short calls, and a WebSocket for each long one (docs/resume.md).

import { ConnectionFailed } from "../errors.js";
import { type CallHead, PROBE, type Transport, type Wire, type WireListener, unreachable } from "../transport.js";
import { concat, utf8 } from "../values.js";
import { prefix } from "./framing.js";
import { errorOfTrailers } from "./status.js";

const MAX_PIECE_BYTES = 64 << 10;

export interface Network {
    fetch(url: URL, request: RequestInit): Promise<Response>;
    socket(url: string): WebSocket;
    close?(): void;
}

const BUILT_IN: Network = { fetch: (url, request) => fetch(url, request), socket: (url) => new WebSocket(url) };

export class WebTransport implements Transport {
    /** True from the loss of a socket until another one opens. */
    #mayBeDown = false;

    constructor(
        private readonly address: URL,
        private readonly network = BUILT_IN,
    ) {}

    open(call: CallHead, listener: WireListener): Wire {
        if (!call.isLong) return this.#fetch(call, listener);
        return this.#mayBeDown ? this.#probedSocket(call, listener) : this.#socket(call, listener);
    }

    close(): void {
        this.network.close?.();
    }

    #fetch({ path, headers, isStream, outlivesPage }: CallHead, listener: WireListener): Wire {
        const pieces: Uint8Array[] = [];
        let isDelivering = false;
        let isOver = false;
        const cancelled = new AbortController();
        const deliver = async (reader: ReadableStreamDefaultReader<Uint8Array>) => {
            for (let piece; (piece = (await reader.read()).value);) {
                if (isOver) return cancelled.abort();
                isDelivering = true;
                listener.data(piece);
                isDelivering = false;
            }
        };
        const exchange = async () => {
            const response = await this.network.fetch(new URL(path, this.address), {
                method: "POST",
                headers: { ...headers, "content-type": "application/grpc-web+proto" },
                body: concat(pieces),
                signal: cancelled.signal,
                keepalive: outlivesPage,
            });
            if (!response.ok) throw new Error(`HTTP status ${response.status}`);
            if (response.headers.has("grpc-status")) {
                await response.arrayBuffer();
                return listener.end(errorOfTrailers(Object.fromEntries(response.headers)));
            }
            if (isStream && response.body) await deliver(response.body.getReader());
            else listener.data(new Uint8Array(await response.arrayBuffer()));
            listener.end(unreachable(this.address, "the response has no status"));
        };
        return {
            write: (bytes) => pieces.push(bytes),
            end: () => void exchange().catch((cause) => listener.end(unreachable(this.address, cause))),
            cancel() {
                isOver = true;
                // The trailers come just before the body's end. An abort between them would close the connection.
                if (!isDelivering) cancelled.abort();
            },
        };
    }

    /** Waits for a gateway's answer first: Firefox delays a socket longer after each failure, up to a minute. */
    #probedSocket(call: CallHead, listener: WireListener): Wire {
        const early: ((wire: Wire) => void)[] = [];
        let socket: Wire | undefined;
        let isOver = false;
        const end: WireListener["end"] = (error) => {
            if (isOver) return;
            isOver = true;
            if (error instanceof ConnectionFailed) return listener.end(error);
            socket = this.#socket(call, listener);
            for (const action of early.splice(0)) action(socket);
        };
        const probe = this.#fetch({ ...call, path: PROBE, isStream: false }, { data: () => end(), end });
        probe.write(concat([prefix(0)]));
        probe.end();
        const act = (action: (wire: Wire) => void) => (socket ? action(socket) : void early.push(action));
        return {
            write: (bytes) => act((wire) => wire.write(bytes)),
            end: () => act((wire) => wire.end()),
            cancel() {
                isOver = true;
                (socket ?? probe).cancel();
            },
        };
    }

    #socket({ path, headers }: CallHead, listener: WireListener): Wire {
        const socket = this.network.socket(new URL(`socket/${path}`, this.address).href.replace(/^http/, "ws"));
        const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
        const early = [utf8(lines.join(""))];
        let isEnded = false;
        let isCancelled = false;
        const send = (piece: Uint8Array<ArrayBuffer>) => {
            if (isEnded) return;
            isEnded = piece.length === 0;
            if (socket.readyState === socket.CONNECTING) early.push(piece);
            else if (socket.readyState === socket.OPEN) socket.send(piece);
        };
        const end = () => send(new Uint8Array());
        // A session that ends cleanly removes its participant at once.
        globalThis.addEventListener?.("pagehide", end);
        socket.binaryType = "arraybuffer";
        socket.onopen = () => {
            this.#mayBeDown = false;
            for (const piece of early.splice(0)) socket.send(piece);
        };
        socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => listener.data(new Uint8Array(data));
        // Node reports a failed handshake only so.
        socket.onerror = () =>
            socket.onclose?.({ reason: "the WebSocket failed; a proxy must pass those below /socket/" } as CloseEvent);
        socket.onclose = ({ code, reason }) => {
            this.#mayBeDown ||= !isCancelled;
            globalThis.removeEventListener?.("pagehide", end);
            listener.end(unreachable(this.address, reason || `the WebSocket closed with code ${code}`));
        };
        return {
            write(bytes) {
                for (let at = 0; at < bytes.length; at += MAX_PIECE_BYTES)
                    send(bytes.subarray(at, at + MAX_PIECE_BYTES));
            },
            end,
            cancel() {
                isCancelled = true;
                socket.close();
            },
        };
    }
}
