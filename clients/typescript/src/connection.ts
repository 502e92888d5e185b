// Opens single attempts of calls with the current token, and decides which failures to retry.

import type { DescMethod } from "@bufbuild/protobuf";

import { Credential, type TokenSource } from "./credential.js";
import { Closed, ConclaveError } from "./errors.js";
import { NotApplied, Overloaded, RateLimited, TokenExpired, TokenInvalid, TokenRevoked } from "./generated/errors.js";
import { withTrace } from "./trace.js";
import { type Transport, type Wire, unreachable } from "./transport.js";
import { Deframer, TRAILERS } from "./transport/framing.js";
import { errorOfTrailers, parseTrailers } from "./transport/status.js";
import { Condition, backoffMs } from "./waiting.js";

/** Codes after which a call may or may not have taken effect, and may succeed later. */
const TRANSIENT = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "INTERNAL", "UNKNOWN"];
/** Number of attempts in a row that may find the token revoked before the error reaches the program. */
const MAX_REVOCATIONS = 6;

export interface Listener {
    message(bytes: Uint8Array): void;
    /** Called exactly once. */
    end(error?: ConclaveError): void;
}

export interface Attempt {
    wire: Wire;
    token: string;
    /** Cancels the attempt, and passes `error` to its listener. */
    finish(error?: ConclaveError): void;
}

export function isTransient(error: unknown): boolean {
    return error instanceof ConclaveError && TRANSIENT.includes(error.code);
}

export function pathOf(method: DescMethod): string {
    return `${method.parent.typeName}/${method.name}`;
}

export class Connection {
    /** False until a gateway has answered. Until then, a failure to connect means a wrong address. */
    hasAnswered = false;
    readonly credential: Credential;
    #attempts = new Set<Attempt>();
    #pauses = new Set<Condition>();
    #closed?: Closed;
    #closing = new AbortController();

    constructor(
        readonly address: URL,
        private readonly transport: Transport,
        token: TokenSource,
        readonly retryForMs: number,
    ) {
        this.credential = new Credential(token, retryForMs);
    }

    /** Aborted when the client is closed. */
    get closing(): AbortSignal {
        return this.#closing.signal;
    }

    /** Runs `work` once the program has made the other calls of this turn of the event loop. */
    afterTurn(work: () => void): void {
        (this.transport.afterTurn ?? queueMicrotask)(work);
    }

    async open(
        method: DescMethod,
        length: "short" | "long" | "after the page",
        listener: Listener,
        trace = withTrace(),
    ): Promise<Attempt> {
        const headers = { ...trace };
        if (this.#closed) throw this.#closed;
        const token = await this.credential.get();
        if (token) headers.authorization = `Bearer ${token}`;
        if (!this.#closed) await this.transport.prepare?.(headers);
        if (this.#closed) throw this.#closed;

        const finish = (error?: ConclaveError) => {
            if (!this.#attempts.delete(attempt)) return;
            if (error?.reason) this.hasAnswered = true;
            if (error?.code === "UNAUTHENTICATED") this.credential.discard(error, token);
            attempt.wire.cancel();
            listener.end(error);
        };
        const deframer = new Deframer();
        const data = (piece: Uint8Array) => {
            try {
                for (const [flag, message] of this.#attempts.has(attempt) ? deframer.push(piece) : []) {
                    this.hasAnswered = true;
                    this.credential.isProven ||= flag !== TRAILERS;
                    if (flag === TRAILERS) finish(errorOfTrailers(parseTrailers(message)));
                    else if (this.#attempts.has(attempt)) listener.message(message);
                }
            } catch (cause) {
                finish(unreachable(this.address, cause));
            }
        };
        const head = {
            path: pathOf(method),
            headers,
            isLong: length === "long",
            outlivesPage: length === "after the page",
            isStream: method.methodKind !== "unary",
        };
        const attempt: Attempt = { wire: this.transport.open(head, { data, end: finish }), token, finish };
        this.#attempts.add(attempt);
        return attempt;
    }

    /** Waits before a retry. Fails when the client is closed. */
    async pause(ms: number, signal?: AbortSignal): Promise<void> {
        if (this.#closed) throw this.#closed;
        const pause = new Condition();
        this.#pauses.add(pause);
        await pause.atMost(ms, () => false, signal).finally(() => this.#pauses.delete(pause));
    }

    close(): void {
        this.#closed = new Closed("the client is closed");
        this.#closing.abort(this.#closed);
        for (const attempt of this.#attempts) attempt.finish(this.#closed);
        for (const pause of this.#pauses) pause.fail(this.#closed);
    }
}

/** The failures of one call or stream since its last success. */
export class Retries {
    #failures = 0;
    #revocations = 0;
    #firstFailure?: number;

    constructor(private readonly connection: Connection) {}

    /** True once the failures have lasted longer than a request may wait. */
    get areExhausted(): boolean {
        this.#firstFailure ??= performance.now();
        return performance.now() - this.#firstFailure >= this.connection.retryForMs;
    }

    allow(error: unknown): error is ConclaveError {
        const { canRenew, isProven } = this.connection.credential;
        if (error instanceof TokenRevoked) return canRenew && this.#revocations < MAX_REVOCATIONS;
        if (error instanceof TokenExpired || (error instanceof TokenInvalid && isProven)) return canRenew;
        if (error instanceof Overloaded || error instanceof RateLimited || error instanceof NotApplied) return true;
        return isTransient(error) && this.connection.hasAnswered;
    }

    pauseAfter(error: ConclaveError, signal?: AbortSignal): Promise<void> {
        if (error instanceof TokenRevoked) this.#revocations++;
        return this.connection.pause(error.retryAfterMs + backoffMs(this.#failures++), signal);
    }

    reset(): void {
        this.#failures = this.#revocations = 0;
        this.#firstFailure = undefined;
    }
}
