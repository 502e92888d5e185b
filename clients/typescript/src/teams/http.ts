// Requests to `/mesh/v1`, with retries and typed errors.

import { type Connection, Retries } from "../connection.js";
import { ConclaveError } from "../errors.js";
import { unreachable } from "../transport.js";

const ATTEMPT_TIMEOUT_MS = 30_000;
/** This API does not tell an expired token from a wrong one. These attempts take about five seconds. */
const MAX_REFUSALS = 8;
const CODES: Record<string, string> = {
    unauthorized: "UNAUTHENTICATED",
    revoked: "UNAUTHENTICATED",
    forbidden: "PERMISSION_DENIED",
    invalid_arguments: "INVALID_ARGUMENT",
    unavailable: "UNAVAILABLE",
    rate_limited: "RESOURCE_EXHAUSTED",
    version_conflict: "ABORTED",
};

export interface Refusal {
    error: string;
    message: string;
}

/** A refusal of the API for teams. Its `reason` is that API's word, such as `task_closed`. */
export class TeamError extends ConclaveError {
    override readonly name = "TeamError";

    constructor({ error, message, ...details }: Refusal) {
        super(message, {
            reason: error,
            code: CODES[error] ?? (/_unknown$|^not_found$/.test(error) ? "NOT_FOUND" : "FAILED_PRECONDITION"),
            metadata: Object.fromEntries(Object.entries(details).map(([name, value]) => [name, String(value)])),
        });
    }
}

export function randomId(): string {
    return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

export function urlOf(connection: Connection, path: string, query: object = {}): URL {
    const url = new URL(`mesh/v1/${path}`, connection.address);
    for (const [name, value] of Object.entries(query)) if (value !== undefined) url.searchParams.set(name, value);
    return url;
}

async function refusalOf(response: Response): Promise<Error> {
    const body = await response.json().catch(() => undefined);
    return body?.error ? new TeamError(body) : new Error(`HTTP status ${response.status}`);
}

/** Decides on the failures of one request or watch. */
export class Recovery {
    readonly retries: Retries;
    #refusals = 0;

    constructor(private readonly connection: Connection) {
        this.retries = new Retries(connection);
    }

    /** Returns the error if another attempt may succeed, and throws it otherwise. */
    check(cause: unknown): ConclaveError {
        const { connection } = this;
        connection.closing.throwIfAborted();
        const error = cause instanceof ConclaveError ? cause : unreachable(connection.address, cause);
        if (error instanceof TeamError) connection.hasAnswered = true;
        if (
            error instanceof TeamError &&
            error.code === "UNAUTHENTICATED" &&
            connection.credential.canRenew &&
            this.#refusals++ < MAX_REFUSALS
        ) {
            connection.credential.discard(error);
        } else if (error.reason !== "rate_limited" && !this.retries.allow(error)) throw error;
        return error;
    }

    succeeded(): void {
        this.connection.hasAnswered = true;
        this.#refusals = 0;
        this.retries.reset();
    }
}

/** Sends `fields` as the query of a GET or DELETE, and otherwise as the body. */
export async function request<T>(
    connection: Connection,
    method: string,
    path: string,
    fields: object = {},
): Promise<T> {
    const hasBody = method !== "GET" && method !== "DELETE";
    const headers = { "content-type": "application/json", "conclave-call": randomId() };
    const recovery = new Recovery(connection);
    for (;;) {
        try {
            const response = await fetch(urlOf(connection, path, hasBody ? {} : fields), {
                method,
                headers: { ...headers, authorization: `Bearer ${await connection.credential.get()}` },
                body: hasBody ? JSON.stringify(fields) : undefined,
                signal: AbortSignal.any([connection.closing, AbortSignal.timeout(ATTEMPT_TIMEOUT_MS)]),
            });
            if (!response.ok) throw await refusalOf(response);
            connection.hasAnswered = true;
            return await response.json();
        } catch (cause) {
            const error = recovery.check(cause);
            if (recovery.retries.areExhausted) throw error;
            await recovery.retries.pauseAfter(error);
        }
    }
}
