// gRPC's framing: a flag byte and a length before each message.

import { concat } from "../values.js";

const PREFIX_BYTES = 5;
/** The largest response is a tool's item of 16 MiB. */
const MAX_MESSAGE_BYTES = 17 << 20;
/** Flag of the last message in gRPC-Web, which holds the trailers. */
export const TRAILERS = 0x80;

export function prefix(length: number): Uint8Array {
    return Uint8Array.of(0, length >>> 24, length >>> 16, length >>> 8, length);
}

/** Finds the messages in the pieces of a body. A message's pieces are joined only once it is complete. */
export class Deframer {
    #pieces: Uint8Array[] = [];
    #bytes = 0;
    #needed = PREFIX_BYTES;

    *push(piece: Uint8Array): Generator<[flag: number, message: Uint8Array]> {
        this.#pieces.push(piece);
        this.#bytes += piece.length;
        if (this.#bytes < this.#needed) return;
        let rest = concat(this.#pieces);
        const view = new DataView(rest.buffer);
        for (;;) {
            this.#needed = PREFIX_BYTES + (rest.length < PREFIX_BYTES ? 0 : view.getUint32(rest.byteOffset + 1));
            if (this.#needed > MAX_MESSAGE_BYTES) throw new Error("the response is not gRPC");
            if (rest.length < this.#needed) break;
            yield [view.getUint8(rest.byteOffset), rest.subarray(PREFIX_BYTES, this.#needed)];
            rest = rest.subarray(this.#needed);
        }
        this.#pieces = [rest];
        this.#bytes = rest.length;
    }
}
