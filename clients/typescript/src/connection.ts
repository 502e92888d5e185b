// Opens single attempts of calls with the current token, and decides which failures to retry.

import type { DescMethod } from "@bufbuild/protobuf";

import { Closed, ConclaveError, ConnectionFailed, messageOf } from "./errors.js";
import { NotApplied, Overloaded, RateLimited, TokenExpired, TokenInvalid, TokenRevoked } from "./generated/errors.js";
import { withTrace } from "./trace.js";
import { type Transport, type Wire, unreachable } from "./transport.js";
import { Deframer, TRAILERS } from "./transport/framing.js";
import { errorOfTrailers, parseTrailers } from "./transport/status.js";
import { Condition, backoffMs } from "./waiting.js";

/** A token or key, or a function that returns one. The function is called again when its token expires. */
export type TokenSource = string | (() => string | Promise<string>);

/** Codes after which a call may or may not have taken effect, and may succeed later. */
const TRANSIENT = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "INTERNAL", "UNKNOWN"];
/** Number of new tokens in a row that the cluster may refuse before the error reaches the program. */
const MAX_RENEWALS = 4;

export interface Listener {
    message(bytes: Uint8Array): void;
    /** Called exactly once. */
    end(error?: ConclaveError): void;
}

export interface Attempt {
    wire: Wire;
    /** Cancels the attempt, and passes `error` to its listener. */
    finish(error?: ConclaveError): void;
}

export function isTransient(error: unknown): boolean {
    return error instanceof ConclaveError && TRANSIENT.includes(error.code);
}

function needsNewToken(error: unknown): boolean {
    return error instanceof TokenExpired || error instanceof TokenRevoked;
}

export class Connection {
    /** False until a gateway has answered. Until then, a failure to connect means a wrong address. */
    hasAnswered = false;
    #token?: Promise<string>;
    #attempts = new Set<Attempt>();
    #pauses = new Set<Condition>();
    #closed?: Closed;
    #closing = new AbortController();

    constructor(
        readonly address: URL,
        private readonly transport: Transport,
        readonly tokenSource: TokenSource,
        readonly retryForMs: number,
    ) {}

    /** Aborted when the client is closed. */
    get closing(): AbortSignal {
        return this.#closing.signal;
    }

    /** Returns the current token, for a request that does not go through `open`. */
    token(): Promise<string> {
        const fetched = (this.#token ??= this.#fetchToken());
        fetched.catch(() => this.forgetToken());
        return fetched;
    }

    forgetToken(): void {
        this.#token = undefined;
    }

    async open(method: DescMethod, length: "short" | "long", listener: Listener): Promise<Attempt> {
        const headers = withTrace();
        const fetched = (this.#token ??= this.#fetchToken());
        const forgetToken = () => {
            if (this.#token === fetched) this.#token = undefined;
        };
        fetched.catch(forgetToken);
        const token = await fetched;
        if (this.#closed) throw this.#closed;
        if (token) headers.authorization = `Bearer ${token}`;

        const finish = (error?: ConclaveError) => {
            if (!this.#attempts.delete(attempt)) return;
            if (error?.reason) this.hasAnswered = true;
            if (error?.code === "UNAUTHENTICATED") forgetToken();
            attempt.wire.cancel();
            listener.end(error);
        };
        const deframer = new Deframer();
        const data = (piece: Uint8Array) => {
            try {
                for (const [flag, message] of this.#attempts.has(attempt) ? deframer.push(piece) : []) {
                    this.hasAnswered = true;
                    if (flag === TRAILERS) finish(errorOfTrailers(parseTrailers(message)));
                    else if (this.#attempts.has(attempt)) listener.message(message);
                }
            } catch (cause) {
                finish(unreachable(this.address, cause));
            }
        };
        const head = { path: `${method.parent.typeName}/${method.name}`, headers, isLong: length === "long" };
        const attempt: Attempt = { wire: this.transport.open(head, { data, end: finish }), finish };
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
        this.transport.close();
    }

    async #fetchToken(): Promise<string> {
        let token;
        try {
            token = (typeof this.tokenSource === "string" ? this.tokenSource : await this.tokenSource()).trim();
        } catch (cause) {
            throw new ConnectionFailed(`the function \`token\` failed: ${messageOf(cause)}`, { cause });
        }
        if (/^[!-~]*$/.test(token)) return token;
        throw new TokenInvalid(
            "the token has spaces or unusual characters: check the option `token` or CONCLAVE_TOKEN",
        );
    }
}

/** The failures of one call or stream since its last success. */
export class Retries {
    #failures = 0;
    #renewals = 0;
    #firstFailure?: number;

    constructor(private readonly connection: Connection) {}

    /** True once the failures have lasted longer than a request may wait. */
    get areExhausted(): boolean {
        this.#firstFailure ??= performance.now();
        return performance.now() - this.#firstFailure >= this.connection.retryForMs;
    }

    allow(error: unknown): error is ConclaveError {
        if (needsNewToken(error))
            return typeof this.connection.tokenSource !== "string" && this.#renewals < MAX_RENEWALS;
        if (error instanceof Overloaded || error instanceof RateLimited || error instanceof NotApplied) return true;
        return isTransient(error) && this.connection.hasAnswered;
    }

    pauseAfter(error: ConclaveError, signal?: AbortSignal): Promise<void> {
        if (needsNewToken(error)) this.#renewals++;
        return this.connection.pause(error.retryAfterMs + backoffMs(this.#failures++), signal);
    }

    reset(): void {
        this.#failures = this.#renewals = 0;
        this.#firstFailure = undefined;
    }
}
