// Sends the small calls of one turn of the event loop as one `CallBundle`. Each is one attempt: retries happen above.
//
// No timer is involved. A call goes alone and at once if no other is in flight.

import { type DescMethod, type Message, create, fromBinary, toBinary } from "@bufbuild/protobuf";

import { type Attempt, type Connection, pathOf } from "./connection.js";
import type { ConclaveError } from "./errors.js";
import { BundleService, MethodRules_Kind as Kind } from "./generated/api.js";
import { unreachable } from "./transport.js";
import { prefix } from "./transport/framing.js";
import { errorOfStatus } from "./transport/status.js";
import { type Labels, concat } from "./values.js";
import { onAbort } from "./waiting.js";

const MAX_CALLS = 64;
const MAX_REQUEST_BYTES = 4 << 10;
/** Time for which calls go alone after a gateway has refused a bundle for good, as during an upgrade. */
const PAUSE_MS = 60_000;
const LASTING_REASONS = ["NOT_YET_AVAILABLE", "SCOPE_MISSING"];
const KINDS = [Kind.READ, Kind.WRITE, Kind.EPHEMERAL];
/** GetToolkit waits for another client, and the parts of a file would delay the answers behind them. */
const EXCLUDED = ["GetToolkit", "ReadFile"];
const { callBundle } = BundleService.method;

/** One attempt of a call. */
export interface Call {
    method: DescMethod;
    body: Uint8Array;
    headers: Labels;
    timeoutMs: number;
    signal?: AbortSignal;
}

/** The encoded response or an error. Nothing means that the call has not begun, and must be sent alone. */
type Outcome = Uint8Array | { error: unknown } | undefined;

export function canBeBundled(kind: Kind, method: DescMethod, request: { forUpdate?: boolean }, body: Uint8Array) {
    return (
        KINDS.includes(kind) &&
        !EXCLUDED.includes(method.name) &&
        !request.forUpdate &&
        body.length <= MAX_REQUEST_BYTES
    );
}

/** The small calls of one connection, and so of one credential. */
export class Bundler {
    #inFlight = 0;
    #pausedUntil = 0;
    /** The bundles that still take calls, by their timeout and headers. */
    #gathering = new Map<string, Bundle>();

    constructor(private readonly connection: Connection) {}

    async call(call: Call, sendAlone: (connection: Connection, call: Call) => Promise<Message>): Promise<Message> {
        const isAlone = this.#inFlight++ === 0 || performance.now() < this.#pausedUntil;
        try {
            const response = isAlone ? undefined : await this.#bundleFor(call).add(call);
            return response ? fromBinary(call.method.output, response) : await sendAlone(this.connection, call);
        } finally {
            this.#inFlight--;
        }
    }

    #bundleFor({ headers, timeoutMs }: Call): Bundle {
        const key = timeoutMs + JSON.stringify(headers);
        const open = this.#gathering.get(key);
        if (open && !open.isFull) return open;
        const bundle = new Bundle(this.connection, () => (this.#pausedUntil = performance.now() + PAUSE_MS));
        this.#gathering.set(key, bundle);
        this.connection.afterTurn(() => {
            this.#gathering.delete(key);
            void bundle.send(headers, timeoutMs);
        });
        return bundle;
    }
}

class Bundle {
    /** The calls whose callers still wait. */
    #waiting = new Map<Call, (outcome: Outcome) => void>();
    #sent: Call[] = [];
    #unanswered = 0;
    #attempt?: Attempt;
    #timer?: ReturnType<typeof setTimeout>;

    constructor(
        private readonly connection: Connection,
        private readonly pauseBundling: () => void,
    ) {}

    get isFull(): boolean {
        return this.#waiting.size === MAX_CALLS;
    }

    async add(call: Call): Promise<Uint8Array | undefined> {
        const { signal } = call;
        signal?.throwIfAborted();
        const settled = new Promise<Outcome>((settle) => this.#waiting.set(call, settle));
        const stopListening = onAbort(signal, () => {
            this.#settle(call, { error: signal?.reason });
            this.#cancelIfAbandoned();
        });
        const outcome = await settled;
        stopListening();
        if (outcome && "error" in outcome) throw outcome.error;
        return outcome;
    }

    async send(headers: Labels, timeoutMs: number): Promise<void> {
        if (this.#waiting.size < 2) return this.#settleAll();
        try {
            const listener = { message: this.#receive, end: this.#end };
            const attempt = (this.#attempt = await this.connection.open(callBundle, "short", listener, headers));
            this.#sent = [...this.#waiting.keys()];
            this.#unanswered = this.#sent.length;
            if (this.#unanswered === 0) return attempt.finish();
            const silence = () => attempt.finish(unreachable(this.connection.address, `silence for ${timeoutMs} ms`));
            this.#timer = setTimeout(silence, timeoutMs);
            const calls = this.#sent.map(({ method, body }) => ({ method: `/${pathOf(method)}`, request: body }));
            const request = toBinary(callBundle.input, create(callBundle.input, { calls }));
            attempt.wire.write(concat([prefix(request.length), request]));
            attempt.wire.end();
        } catch (error) {
            this.#settleAll({ error });
            this.#attempt?.finish();
        }
    }

    #receive = (bytes: Uint8Array): void => {
        for (const { callIndex, response, status } of fromBinary(callBundle.output, bytes).answers) {
            const error = status && errorOfStatus(status);
            if (error?.code === "UNAUTHENTICATED") this.connection.credential.discard(error, this.#attempt?.token);
            const call = this.#sent[callIndex];
            // A copy, because the program may keep one small value of a large response.
            if (call) this.#settle(call, error ? { error } : response.slice());
            this.#unanswered--;
        }
        this.#cancelIfAbandoned();
    };

    #end = (error?: ConclaveError): void => {
        clearTimeout(this.#timer);
        if (this.#waiting.size === 0) return;
        error ??= unreachable(this.connection.address, "the bundle ended before the call's answer");
        const isLasting = error.code === "UNIMPLEMENTED" || LASTING_REASONS.includes(error.reason);
        if (isLasting) this.pauseBundling();
        const mayHaveBegun = !isLasting && (!error.reason || error.reason === "DRAINING");
        this.#settleAll(mayHaveBegun ? { error } : undefined);
    };

    /** A stream whose calls are all answered ends by itself. Cancelling it would cost HTTP/1 its connection. */
    #cancelIfAbandoned(): void {
        if (this.#waiting.size === 0 && this.#unanswered > 0) this.#attempt?.finish();
    }

    #settle(call: Call, outcome: Outcome): void {
        this.#waiting.get(call)?.(outcome);
        this.#waiting.delete(call);
    }

    #settleAll(outcome?: Outcome): void {
        for (const call of this.#waiting.keys()) this.#settle(call, outcome);
    }
}
