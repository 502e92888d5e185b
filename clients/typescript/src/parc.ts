// A room of the parc API. Rows keep the field names of that API.

import type { TokenSource } from "./credential.js";
import { ConclaveError, ConnectionFailed } from "./errors.js";

/** A gateway looks for a leader for 10 s. */
const TIMEOUT_MS = 30_000;
const CODES: Record<number, string> = {
    400: "INVALID_ARGUMENT",
    401: "UNAUTHENTICATED",
    403: "PERMISSION_DENIED",
    404: "NOT_FOUND",
    429: "RESOURCE_EXHAUSTED",
};

export interface ParcAgent {
    id: string;
    name: string;
    role: string;
    status: string;
    waiting_on: string | null;
    last_heartbeat: string;
}

export interface ParcRow<Value = unknown> {
    scope: string;
    key: string;
    value: Value;
    version: number;
    /** UTC, as `YYYY-MM-DD hh:mm:ss`. */
    updated_at: string;
    timer_expires_at?: string | null;
}

/** An action or a view. The members of type `unknown` are as an agent sent them. */
export interface ParcDefinition {
    id: string;
    scope?: string;
    description?: unknown;
    params?: unknown;
    if?: unknown;
    available?: boolean;
    expr?: string;
    value?: unknown;
}

/** A section is absent if `only` leaves it out. */
export interface ParcPoll {
    agents?: ParcAgent[];
    state?: ParcRow[];
    actions?: ParcDefinition[];
    views?: ParcDefinition[];
    messages?: ParcRow<{ from?: unknown; kind?: unknown; body?: unknown } | null>[];
    audit?: ParcRow<{ agent?: unknown; action?: unknown; params?: unknown; ok?: boolean; error?: unknown } | null>[];
    caller?: {
        role: "anonymous" | "viewer" | "owner" | "agent";
        agent: string | null;
        built_in: Record<string, Omit<ParcDefinition, "id">>;
    };
    last: { messages: number; audit: number };
    next: { state?: string | null; messages?: number | null; audit?: number | null };
}

/** Calls are not retried. An error's `reason` is parc's `error`, such as `scope_denied`. */
export class ParcRoom {
    readonly url: string;
    #token: TokenSource;

    /** `address` is the gateway's URL. */
    constructor(address: string, id: string, token: TokenSource = "") {
        this.url = `${address.replace(/\/$/, "")}/parc/rooms/${encodeURIComponent(id)}`;
        this.#token = token;
    }

    /** Lists the room. Marks no message as read, and is no heartbeat. */
    poll(query: Record<string, string | number | boolean> = {}): Promise<ParcPoll> {
        return this.#call(
            `poll?${new URLSearchParams(Object.entries(query).map(([name, value]) => [name, `${value}`]))}`,
        );
    }

    /** Invokes an action. `params` may be JSON text, which keeps large integers exact. Only the room token may name an `agent`. */
    invoke(action: string, params: object | string = {}, agent?: string): Promise<Record<string, unknown>> {
        const json = typeof params === "string" ? params : JSON.stringify(params);
        return this.#call(
            `actions/${encodeURIComponent(action)}/invoke`,
            `{"params":${json},"agent":${JSON.stringify(agent || null)}}`,
        );
    }

    /** Returns the value of a CEL expression. */
    async evaluate(expr: string): Promise<unknown> {
        return (await this.#call<{ value: unknown }>("eval", JSON.stringify({ expr }))).value;
    }

    async #call<T>(path: string, body?: string): Promise<T> {
        const token = typeof this.#token === "string" ? this.#token : await this.#token();
        const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
        let response, answer;
        try {
            const signal = AbortSignal.timeout(TIMEOUT_MS);
            response = await fetch(`${this.url}/${path}`, { method: body ? "POST" : "GET", headers, body, signal });
            answer = JSON.parse(await response.text(), keepInteger);
        } catch (cause) {
            throw new ConnectionFailed(`no gateway answered at ${this.url}`, { cause });
        }
        if (response.ok) return answer;
        const { error, message, detail, ...rest } = answer;
        const facts = Object.entries(rest).map(([name, value]) => `${name} ${value}`);
        const code = CODES[response.status] ?? (response.status < 500 ? "FAILED_PRECONDITION" : "UNAVAILABLE");
        const text = [error, message ?? detail ?? facts.join(", ")].filter(Boolean).join(": ");
        throw new ConclaveError(text, { reason: error, code });
    }
}

/** Turns an integer above 2^53 into a bigint. */
function keepInteger(_: string, value: unknown, { source = "" } = {}): unknown {
    return typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value;
}
