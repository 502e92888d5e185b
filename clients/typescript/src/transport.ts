// The interface between calls and the network: HTTP/2, or `fetch` and WebSockets.

import { type ConclaveError, ConnectionFailed, messageOf } from "./errors.js";
import type { Labels } from "./values.js";

/** Tells whether a gateway answers. It is free, and answered for an operator even while most hosts are down. */
export const PROBE = "conclave.v1.ProjectService/GetCaller";

export interface Transport {
    /** Must have succeeded before `open`. */
    prepare?(headers: Labels): Promise<void>;
    open(call: CallHead, listener: WireListener): Wire;
    close(): void;
    /** Default: `queueMicrotask`. */
    afterTurn?: (work: () => void) => void;
}

export interface CallHead {
    /** `conclave.v1.SERVICE/METHOD`. */
    path: string;
    headers: Labels;
    /** True if the call may last long, so that it must not occupy one of a browser's six connections. */
    isLong: boolean;
    /** True if each message of the response must be passed on when it arrives. */
    isStream?: boolean;
    /** True if the request must be sent although the page is closing. */
    outlivesPage?: boolean;
}

export interface WireListener {
    /** Takes the next bytes of the response's body. */
    data(piece: Uint8Array): void;
    /** Takes the call's status. Only the first one counts. */
    end(error?: ConclaveError): void;
}

/** One call on the network. */
export interface Wire {
    write(bytes: Uint8Array<ArrayBuffer>): void;
    /** Ends the request. */
    end(): void;
    cancel(): void;
    /** Flow control, which browsers lack. */
    pause?(): void;
    resume?(): void;
}

export function unreachable(address: URL, cause: unknown): ConnectionFailed {
    const remedy =
        "check that it runs, and that the option `address` or CONCLAVE_ADDRESS has its scheme, host and port" +
        (address.protocol === "https:" ? "; in Node, a private CA needs the option `tls` or CONCLAVE_TLS_CA" : "");
    return new ConnectionFailed(`no answer from a gateway at ${address.href} (${messageOf(cause)}): ${remedy}`, {
        cause,
    });
}
