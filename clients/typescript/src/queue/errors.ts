// The errors that only handlers throw or meet, and the failures that no retry can mend.

import { ConclaveError, Reject, isOfKind, messageOf } from "../errors.js";
import { FieldInvalid, RecordLimit, TooLarge } from "../generated/errors.js";
import { requireInteger } from "../values.js";

const MAX_DELAY_MS = 366 * 86_400_000;

export interface RetryOptions {
    /** Time until the next attempt, up to 366 days. Default: the queue's backoff. */
    delayMs?: number;
    /** Keeps this attempt from counting towards `maxAttempts`. A job is spared 100 times. */
    spare?: boolean;
    /** The text in the job's list of failures. */
    reason?: string;
    cause?: unknown;
}

/** Thrown by a handler to end this attempt, and to choose when the next one starts. */
export class Retry extends Error {
    static readonly kind: string = "conclave.Retry";
    /** @internal */
    static override [Symbol.hasInstance] = isOfKind;
    override readonly name = "Retry";
    readonly delayMs?: number;
    readonly spare: boolean;

    constructor({ delayMs, spare = false, reason = "the handler has asked for a retry", cause }: RetryOptions = {}) {
        super(reason, cause === undefined ? undefined : { cause });
        if (delayMs !== undefined) this.delayMs = requireInteger("delayMs", Math.ceil(delayMs), 0, MAX_DELAY_MS);
        this.spare = spare;
    }
}

/** No signal came before the `timeoutMs` of `job.waitFor`. */
export class WaitTimedOut extends ConclaveError {
    static override readonly kind: string = "conclave.WaitTimedOut";
    override readonly name = "WaitTimedOut";
}

/** The reason of a job's `signal` once the job waits without a worker. */
export class JobParked extends ConclaveError {
    static override readonly kind: string = "conclave.JobParked";
    override readonly name = "JobParked";
}

/** Every running job of a worker awaits a job that needs one of its slots. */
export class Deadlock extends ConclaveError {
    static override readonly kind: string = "conclave.Deadlock";
    override readonly name = "Deadlock";
}

/** A step's earlier failure, whose class this process does not know. It has that error's name and properties. */
export class StepFailed extends Error {
    static readonly kind: string = "conclave.StepFailed";
    /** @internal */
    static override [Symbol.hasInstance] = isOfKind;
    override readonly name: string = "StepFailed";
}

const hopelessErrors = new WeakSet<object>();

/** Marks an error that every attempt would meet. Unless the handler catches it, it ends the job like `Reject`. */
export function hopeless<E extends object>(error: E): E {
    hopelessErrors.add(error);
    return error;
}

export function isHopeless(error: unknown): boolean {
    return error instanceof Reject || hopelessErrors.has(error as object);
}

/** True if the cluster refuses a request for its content, and would do so again. */
export function isRefusal(error: unknown): error is ConclaveError {
    return error instanceof TooLarge || error instanceof FieldInvalid || error instanceof RecordLimit;
}

/** Fails the job at once, because further attempts would pay for the same failure. */
export function unstorable(what: string, cause: unknown): Reject {
    return new Reject(`${what} cannot be stored: ${messageOf(cause)}`, { cause });
}

/** Returns an error, its causes, and the members of each `AggregateError` among them. */
export function causesOf(error: unknown): Set<unknown> {
    const found = new Set([error]);
    for (const one of found) {
        const { cause, errors } = Object(one) as { cause?: unknown; errors?: unknown };
        if (cause !== undefined) found.add(cause);
        if (Array.isArray(errors)) for (const member of errors) found.add(member);
    }
    return found;
}
