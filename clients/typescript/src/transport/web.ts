// Calls as a browser makes them: gRPC-Web for short calls, and a WebSocket for each long one (docs/resume.md).

import { type CallHead, type Transport, type Wire, type WireListener, unreachable } from "../transport.js";
import { concat, utf8 } from "../values.js";
import { errorOfTrailers } from "./status.js";

const MAX_PIECE_BYTES = 64 << 10;

export interface Network {
    fetch(url: URL, request: RequestInit): Promise<Response>;
    socket(url: string): WebSocket;
    close?(): void;
}

const BUILT_IN: Network = { fetch: (url, request) => fetch(url, request), socket: (url) => new WebSocket(url) };

export class WebTransport implements Transport {
    constructor(
        private readonly address: URL,
        private readonly network = BUILT_IN,
    ) {}

    open(call: CallHead, listener: WireListener): Wire {
        return call.isLong ? this.#socket(call, listener) : this.#fetch(call, listener);
    }

    close(): void {
        this.network.close?.();
    }

    #fetch({ path, headers, isStream }: CallHead, listener: WireListener): Wire {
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

    #socket({ path, headers }: CallHead, listener: WireListener): Wire {
        const socket = this.network.socket(new URL(`socket/${path}`, this.address).href.replace(/^http/, "ws"));
        const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
        const early = [utf8(lines.join(""))];
        let isEnded = false;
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
        socket.onopen = () => early.splice(0).forEach((piece) => socket.send(piece));
        socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => listener.data(new Uint8Array(data));
        // Node reports a failed handshake only so.
        socket.onerror = () =>
            socket.onclose?.({ reason: "the WebSocket failed; a proxy must pass those below /socket/" } as CloseEvent);
        socket.onclose = ({ code, reason }) => {
            globalThis.removeEventListener?.("pagehide", end);
            listener.end(unreachable(this.address, reason || `the WebSocket closed with code ${code}`));
        };
        return {
            write(bytes) {
                for (let at = 0; at < bytes.length; at += MAX_PIECE_BYTES)
                    send(bytes.subarray(at, at + MAX_PIECE_BYTES));
            },
            end,
            cancel: () => socket.close(),
        };
    }
}
