// The base of all errors, and the errors that arise in the client. The server's errors are generated.

export interface ErrorDetails {
    reason?: string;
    code?: string;
    metadata?: Record<string, string>;
    retryAfterMs?: number;
    cause?: unknown;
}

/** An error of the cluster or of this library. Each reason has a subclass, such as `RoomNotFound`. */
export class ConclaveError extends Error {
    static readonly kind: string = "conclave.ConclaveError";
    /** @internal */
    static override [Symbol.hasInstance] = isOfKind;
    override readonly name: string = "ConclaveError";
    /** The server's reason, such as `ROOM_NOT_FOUND`; empty if it gave none. */
    readonly reason: string;
    /** Name of the gRPC status code, such as `NOT_FOUND`. */
    readonly code: string;
    /** Details such as `field`, `limit` and `scope`. */
    readonly metadata: Readonly<Record<string, string>>;
    readonly retryAfterMs: number;

    constructor(message: string, details: ErrorDetails = {}) {
        super(message, details.cause === undefined ? undefined : { cause: details.cause });
        this.reason = details.reason ?? "";
        this.code = details.code ?? "";
        this.metadata = details.metadata ?? {};
        this.retryAfterMs = details.retryAfterMs ?? 0;
    }
}

/** No gateway answered at the address. */
export class ConnectionFailed extends ConclaveError {
    static override readonly kind: string = "conclave.ConnectionFailed";
    override readonly name = "ConnectionFailed";
    override readonly code = "UNAVAILABLE";
}

/** The function `token` has failed, or has not returned in time. The library calls it again. */
export class TokenUnavailable extends ConnectionFailed {
    static override readonly kind: string = "conclave.TokenUnavailable";
}

/** Thrown by the function `token` to say that there is no further token. Closes the rooms that use the function. */
export class SignedOut extends ConclaveError {
    static override readonly kind: string = "conclave.SignedOut";
    override readonly name = "SignedOut";
    override readonly code = "UNAUTHENTICATED";

    constructor(message = "the user has signed out") {
        super(message);
    }
}

/** The program has closed the client, the room or the document. */
export class Closed extends ConclaveError {
    static override readonly kind: string = "conclave.Closed";
    override readonly name = "Closed";
}

/** A lock has expired, and may have another holder. */
export class LockLost extends ConclaveError {
    static override readonly kind: string = "conclave.LockLost";
    override readonly name = "LockLost";
}

/** The reason of a job's `signal`: the lease has ended, and another worker may have the job. */
export class LeaseLost extends ConclaveError {
    static override readonly kind: string = "conclave.LeaseLost";
    override readonly name = "LeaseLost";
}

/** The job became a dead letter, expired, or was removed from its queue. */
export class JobFailed extends ConclaveError {
    static override readonly kind: string = "conclave.JobFailed";
    override readonly name = "JobFailed";
}

/** The job was cancelled, which also ends its streams. */
export class JobCancelled extends ConclaveError {
    static override readonly kind: string = "conclave.JobCancelled";
    override readonly name = "JobCancelled";
}

/** The reason of a job's `signal` once `timeoutMs` has passed. */
export class JobTimedOut extends ConclaveError {
    static override readonly kind: string = "conclave.JobTimedOut";
    override readonly name = "JobTimedOut";
}

/** The stream was closed with an error, or its job has failed. */
export class StreamFailed extends ConclaveError {
    static override readonly kind: string = "conclave.StreamFailed";
    override readonly name = "StreamFailed";
}

/** A reader has missed events. To accept the loss, read on with `after: gap.toRevision`. */
export class HistoryGap extends ConclaveError {
    static override readonly kind: string = "conclave.HistoryGap";
    override readonly name = "HistoryGap";

    constructor(
        readonly fromRevision: bigint,
        readonly toRevision: bigint,
    ) {
        super(`the room no longer has the events after revision ${fromRevision}; continue after ${toRevision}`);
    }
}

/** Thrown by a job's handler to dead-letter the item without further attempts. */
export class Reject extends Error {
    static readonly kind: string = "conclave.Reject";
    /** @internal */
    static override [Symbol.hasInstance] = isOfKind;
    override readonly name = "Reject";
}

/** Returns the message of anything thrown, cut at a character boundary. */
export function messageOf(error: unknown, maxBytes = 4096): string {
    const message = error instanceof Error ? error.message || error.name : String(error);
    return message.slice(0, new TextEncoder().encodeInto(message, new Uint8Array(maxBytes)).read);
}

/** Returns a handler for `catch` that turns errors of one class into `undefined`. */
export function ignoring(kind: typeof ConclaveError): (error: unknown) => undefined {
    return (error) => {
        if (!(error instanceof kind)) throw error;
    };
}

/** Makes `instanceof` hold across copies of this library, such as those in the bundles of Next.js. */
export function isOfKind(this: { kind: string; prototype: object }, value: unknown): boolean {
    if (typeof value !== "object" || value === null) return false;
    const kindOf = (type?: { kind?: string }) => (type && Object.hasOwn(type, "kind") ? type.kind : undefined);
    for (let level = Object.getPrototypeOf(value); level; level = Object.getPrototypeOf(level)) {
        if (level === this.prototype || (kindOf(this) && kindOf(level.constructor) === this.kind)) return true;
    }
    return false;
}
