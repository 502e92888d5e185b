// Node's transport: gRPC where the address serves it, and else the browser's protocols, which pass any HTTP proxy.

import type { SecureContextOptions } from "node:tls";

import type { ConclaveError } from "../errors.js";
import { type CallHead, PROBE, type Transport, type Wire, type WireListener, unreachable } from "../transport.js";
import { type Labels, concat } from "../values.js";
import { prefix } from "./framing.js";
import { Http2Transport } from "./http2.js";
import { WebTransport } from "./web.js";

/** Longer than a gateway waits for its hosts. */
const PROBE_TIMEOUT_MS = 15_000;
/** Each short call takes a connection. */
const MAX_POSTS = 32;

export class EitherTransport implements Transport {
    /** Taken now, so that the fake timers of a program's tests do not hold up calls. */
    readonly afterTurn = setImmediate;
    #chosen: Transport;
    #choosing?: Promise<void>;

    constructor(
        private readonly address: URL,
        private readonly tls: SecureContextOptions,
    ) {
        this.#chosen = new Http2Transport(address, tls);
    }

    prepare(headers: Labels): Promise<void> {
        return (this.#choosing ??= this.#choose(headers).catch((error: unknown) => {
            this.#choosing = undefined;
            throw error;
        }));
    }

    open(call: CallHead, listener: WireListener): Wire {
        return this.#chosen.open(call, listener);
    }

    close(): void {
        this.#chosen.close();
    }

    async #choose(headers: Labels): Promise<void> {
        const nativeFailure = await this.#probe(this.#chosen, headers);
        if (!nativeFailure) return;
        this.#chosen.close();
        const web = await this.#web();
        const webFailure = await this.#probe(web, headers);
        if (!webFailure) return void (this.#chosen = web);
        web.close();
        // A failed `fetch` names no cause, but a proxy's status does.
        throw webFailure.cause instanceof TypeError ? nativeFailure : webFailure;
    }

    /** Returns nothing if a gateway answers, even with a refusal. */
    #probe(transport: Transport, headers: Labels): Promise<ConclaveError | undefined> {
        return new Promise((resolve) => {
            const end = (error?: ConclaveError) => {
                resolve(error?.reason ? undefined : error);
                clearTimeout(timer);
                wire.cancel();
            };
            const timer = setTimeout(() => end(unreachable(this.address, "silence")), PROBE_TIMEOUT_MS);
            // A web page in place of the gateway starts with another byte than a message does.
            const data = (piece: Uint8Array) =>
                end(piece[0] === 0 ? undefined : unreachable(this.address, "the response is not gRPC"));
            const wire = transport.open({ path: PROBE, headers, isLong: false }, { data, end });
            wire.write(concat([prefix(0)]));
            wire.end();
        });
    }

    async #web(): Promise<Transport> {
        // Node's own `fetch` and `WebSocket` take no certificates.
        const undici = await import("undici");
        const posts = new undici.Agent({ connect: this.tls, connections: MAX_POSTS });
        const sockets = new undici.Agent({ connect: this.tls });
        return new WebTransport(this.address, {
            fetch: (url, request: object) =>
                undici.fetch(url, { ...request, dispatcher: posts }) as unknown as Promise<Response>,
            socket: (url) => new undici.WebSocket(url, { dispatcher: sockets }) as unknown as WebSocket,
            close: () => void Promise.allSettled([posts.destroy(), sockets.destroy()]),
        });
    }
}
