// A lock is the entry `locks/NAME` with a time to live. The revision that created it is the fencing token.

import { Closed, LockLost, ignoring } from "./errors.js";
import { ConditionFailed } from "./generated/errors.js";
import type { Room } from "./room.js";
import { requireInteger } from "./values.js";
import { type Abortable, sleep } from "./waiting.js";

const MAX_TTL_MS = 24 * 3_600_000;

export interface LockOptions extends Abortable {
    /** Time after which the lock of a dead holder becomes free: 100 ms to a day; default 30 s. */
    ttlMs?: number;
}

export class Lock {
    #lost = new AbortController();
    /** Aborted with `LockLost` when the lock may have ended. */
    readonly signal: AbortSignal = this.#lost.signal;

    constructor(
        readonly roomUid: string,
        readonly key: string,
        /** The fencing token. Each holder has a higher one than the holder before. */
        readonly token: bigint,
    ) {}

    /** @internal Aborts the signal, and returns its reason. */
    lose(cause?: unknown): LockLost {
        this.#lost.abort(new LockLost(`${this.key} is no longer held: take it again, or raise \`ttlMs\``, { cause }));
        return this.signal.reason as LockLost;
    }
}

export async function withLock<T>(
    room: Room,
    name: string,
    work: (lock: Lock) => T | Promise<T>,
    options: LockOptions,
): Promise<T> {
    const ttlMs = requireInteger("ttlMs", options.ttlMs ?? 30_000, 100, MAX_TTL_MS);
    const { lock, since } = await acquire(room, `locks/${name}`, ttlMs, options);
    const done = new AbortController();
    void renew(room, lock, ttlMs, since, done.signal);
    let result;
    try {
        options.signal?.throwIfAborted();
        result = await work(lock);
    } catch (error) {
        // Functions such as Node's timers wrap the reason of a signal.
        throw lock.signal.aborted && error instanceof Error && error.name === "AbortError" ? lock.signal.reason : error;
    } finally {
        done.abort();
        // A refusal aborts the signal. After any other failure, the entry expires by itself.
        await room.state.delete(lock.key, { fence: lock }).catch(() => {});
    }
    lock.signal.throwIfAborted();
    return result;
}

async function acquire(room: Room, key: string, ttlMs: number, { signal }: Abortable) {
    const attempt = async () => {
        signal?.throwIfAborted();
        const since = performance.now();
        const token = await room.state.put(key, true, { ifAbsent: true, ttlMs }).catch(ignoring(ConditionFailed));
        return token === undefined ? undefined : { lock: new Lock(room.uid, key, token), since };
    };
    let held = await attempt();
    if (held) return held;
    for await (const holder of room.state.watchKey(key, { signal })) {
        if (holder === undefined && (held = await attempt())) return held;
    }
    throw new Closed(`the room was closed during the wait for ${key}`);
}

/** Renews the lock until `done`. The time to live counts from the request, so the holder gives up before the room. */
async function renew(room: Room, lock: Lock, ttlMs: number, since: number, done: AbortSignal): Promise<void> {
    while (!done.aborted && !lock.signal.aborted) {
        const leftMs = since + ttlMs - performance.now();
        const expiry = setTimeout(() => done.aborted || lock.lose(), Math.max(0, leftMs));
        try {
            await sleep(Math.max(0, leftMs - (ttlMs * 2) / 3), done);
            since = performance.now();
            await room.state.put(lock.key, true, { ttlMs, fence: lock });
        } catch (error) {
            if (!done.aborted) lock.lose(error);
        } finally {
            clearTimeout(expiry);
        }
    }
}
