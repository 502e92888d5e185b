// Keeps a token, and renews it when half of its time is left. All calls share one call of the function, and one backoff.

import { base64Decode } from "@bufbuild/protobuf/wire";

import { type ConclaveError, SignedOut, TokenUnavailable, messageOf } from "./errors.js";
import { TokenInvalid } from "./generated/errors.js";

/** A token or key, or a function that returns one. The function is called again before its token expires. */
export type TokenSource = string | (() => string | Promise<string>);

/** Bounds of the time for one call of the function. A later result still counts. */
const MIN_FETCH_MS = 2000;
const MAX_FETCH_MS = 10_000;
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 10_000;
/** A token that is refused sooner than this after its arrival counts as a failure of the function. */
const SHORT_LIFE_MS = 2000;
/** Spares a function that returns its cached token until the last moment. */
const MIN_RENEWAL_MS = 250;

/** A session, which must learn of each new token. */
export interface Holder {
    renewed(token: string): void;
    signedOut(error: SignedOut): void;
}

export class Credential {
    /** True once a gateway has accepted a token. Until then, an invalid token is a mistake, and is not retried. */
    isProven = false;
    #token?: string;
    // These times are from the wall clock, which alone goes on while a laptop sleeps.
    #arrival = 0;
    #expiry = Infinity;
    #due = 0;
    #pauseMs = FIRST_PAUSE_MS;
    #wasShortLived = false;
    #failure?: ConclaveError;
    #fetching?: Promise<void>;
    #holders = new Set<Holder>();
    #timer?: ReturnType<typeof setTimeout>;

    constructor(
        private readonly source: TokenSource,
        private readonly retryForMs: number,
    ) {}

    get canRenew(): boolean {
        return typeof this.source !== "string";
    }

    /** Returns the token, and waits for a renewal only if there is no valid one. During the backoff, it fails. */
    async get(): Promise<string> {
        if (typeof this.source === "string") return (this.#token ??= checked(this.source));
        this.#fetchIfDue();
        if (this.#token === undefined || Date.now() >= this.#expiry) await this.#fetching;
        if (this.#token === undefined) throw this.#failure;
        return this.#token;
    }

    /** Makes a later call fetch a token, unless another call has replaced this one already. */
    discard(refusal: ConclaveError, token = this.#token): void {
        if (token === undefined || token !== this.#token) return;
        this.#token = undefined;
        this.#failure = refusal;
        this.#due = 0;
        this.#wasShortLived = Date.now() - this.#arrival < SHORT_LIFE_MS;
        if (this.#wasShortLived) this.#fail(refusal);
    }

    /** Renews the token on time until the returned function is called. */
    hold(holder: Holder): () => void {
        this.#holders.add(holder);
        this.#schedule();
        return () => {
            this.#holders.delete(holder);
            this.#schedule();
        };
    }

    #schedule(): void {
        clearTimeout(this.#timer);
        if (this.#holders.size === 0 || this.#fetching || !this.canRenew) return;
        const check = () => {
            this.#fetchIfDue();
            this.#schedule();
        };
        this.#timer = setTimeout(check, Math.max(0, Math.min(this.#due - Date.now(), MAX_PAUSE_MS)));
    }

    #fetchIfDue(): void {
        // A longer pause without a token means that the clock was set back.
        const leftMs = this.#due - Date.now();
        if (leftMs > 0 && (this.#token !== undefined || leftMs <= MAX_PAUSE_MS)) return;
        this.#fetching ??= this.#fetch().finally(() => {
            this.#fetching = undefined;
            this.#schedule();
        });
    }

    async #fetch(): Promise<void> {
        const limitMs = Math.max(MIN_FETCH_MS, Math.min(this.retryForMs, this.#arrival ? MAX_FETCH_MS : Infinity));
        let isOver = false;
        let timer;
        const call = async () => {
            const token = checked(typeof this.source === "string" ? this.source : await this.source());
            if (!isOver || this.#token === undefined) this.#accept(token);
        };
        const late = new Promise((_, reject) => (timer = setTimeout(reject, limitMs, `no result in ${limitMs} ms`)));
        try {
            await Promise.race([call(), late]);
        } catch (cause) {
            if (cause instanceof SignedOut) this.#signOut(cause);
            else if (cause instanceof TokenInvalid && !this.isProven) this.#fail(cause);
            else this.#fail(new TokenUnavailable(`the function \`token\` failed: ${messageOf(cause)}`, { cause }));
        } finally {
            isOver = true;
            clearTimeout(timer);
        }
    }

    #accept(token: string): void {
        const now = Date.now();
        if (this.#token !== undefined || !this.#wasShortLived) this.#pauseMs = FIRST_PAUSE_MS;
        if (token !== this.#token) {
            this.#token = token;
            this.#arrival = now;
            this.#expiry = now + timeLeftMs(token);
            for (const holder of this.#holders) holder.renewed(token);
        }
        this.#due = now < this.#expiry ? now + Math.max((this.#expiry - now) / 2, MIN_RENEWAL_MS) : Infinity;
    }

    #signOut(error: SignedOut): void {
        this.#token = undefined;
        this.#fail(error);
        for (const holder of this.#holders) holder.signedOut(error);
    }

    #fail(error: ConclaveError): void {
        this.#failure = error;
        // A program that handles its first failure itself must reach the function when it tries again.
        this.#due = this.#arrival || this.#pauseMs > FIRST_PAUSE_MS ? Date.now() + this.#pauseMs : 0;
        this.#pauseMs = Math.min(2 * this.#pauseMs, MAX_PAUSE_MS);
    }
}

function checked(result: unknown): string {
    if (typeof result !== "string") throw new TypeError(`a token must be a string, and not ${typeof result}`);
    if (/^[!-~]*$/.test(result.trim())) return result.trim();
    throw new TokenInvalid("the token has spaces or unusual characters: check the option `token` or CONCLAVE_TOKEN");
}

function timeLeftMs(token: string): number {
    try {
        const { exp, iat = -Infinity } = JSON.parse(new TextDecoder().decode(base64Decode(token.split(".")[1] ?? "")));
        const leftMs = exp * 1000 - Date.now();
        const lifetimeMs = (exp - iat) * 1000;
        // Outside these bounds, this machine's clock is wrong, or the gateway will refuse the token anyway.
        return (leftMs > 0 && leftMs < lifetimeMs ? leftMs : lifetimeMs) || Infinity;
    } catch {
        return Infinity;
    }
}
