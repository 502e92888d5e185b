// A room's key-value state.

import { ignoring } from "./errors.js";
import type * as api from "./generated/api.js";
import { ConditionFailed, EntryNotFound, FieldInvalid } from "./generated/errors.js";
import type { Lock } from "./lock.js";
import { MAX_PAGE_SIZE, pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import {
    type Entry,
    type PutOptions,
    type WriteOptions,
    addRequest,
    deleteRequest,
    entryOf,
    putRequest,
    updateRequest,
    valueOf,
} from "./state/entries.js";
import { watchEntries } from "./state/watch.js";
import { type Fenced, Transaction, type Write } from "./transaction.js";
import { requireInteger } from "./values.js";
import { type Abortable, Condition, backoffMs, sleep } from "./waiting.js";

/** Steps of a long deletion that are sent together, so that they share a log entry. Each takes the next entries. */
const DELETIONS_AT_ONCE = 8;

type UpdateOptions = Omit<PutOptions, keyof WriteOptions> & Fenced & Abortable;

export interface ListOptions extends Abortable {
    /** Lists the greatest key first. */
    reverse?: boolean;
    /** The key at which the list begins. */
    startKey?: string;
    limit?: number;
}

export class State {
    #ctx: RoomContext;
    /** The updates of each key, of which the first runs. */
    #turns = new Map<string, Set<Condition>>();

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
    }

    /** Returns a value, or `undefined` if the key is absent. */
    async get<T = unknown>(key: string): Promise<T | undefined> {
        return (await this.entry<T>(key))?.value;
    }

    /** Returns a value with its revision, writer and times. */
    async entry<T = unknown>(key: string): Promise<Entry<T> | undefined> {
        const found = await this.#ctx.session
            .request("getEntry", { name: this.#name(key) })
            .catch(ignoring(EntryNotFound));
        return found?.entry && entryOf(found.entry);
    }

    /** Writes a value, and returns its revision. */
    async put(key: string, value: unknown, options: PutOptions & Fenced = {}): Promise<bigint> {
        const request = putRequest(this.#name(key), value, options);
        return (await this.#write({ case: "putEntry", value: request }, options.fence)).revision;
    }

    /** Adds to a counter without conflicts, and returns the sum. */
    async add(
        key: string,
        delta: number | bigint = 1,
        options: Omit<PutOptions, "headers"> & Fenced = {},
    ): Promise<bigint> {
        const request = addRequest(this.#name(key), delta, options);
        return present((await this.#write({ case: "addToEntry", value: request }, options.fence)).sum);
    }

    /** Deletes an entry, and returns true if it existed. */
    async delete(key: string, options: WriteOptions & Fenced = {}): Promise<boolean> {
        const request = deleteRequest(this.#name(key), options);
        return present((await this.#write({ case: "deleteEntry", value: request }, options.fence)).deleted);
    }

    /** Deletes the entries under a prefix in steps, and returns their number. An empty prefix needs `all`. */
    async deletePrefix(prefix: string, { all = false } = {}): Promise<number> {
        for (let count = 0, afterKey = "", length = 1; ; length = DELETIONS_AT_ONCE) {
            const step = () => this.#ctx.raw.deleteEntries({ parent: this.#ctx.parent, prefix, all, afterKey });
            const steps = await Promise.all(Array.from({ length }, step));
            for (const { deletedCount } of steps) count += Number(deletedCount);
            if (!steps.every(({ more }) => more)) return count;
            afterKey =
                steps.reduce((last, other) => (other.revision > last.revision ? other : last)).lastKey || afterKey;
        }
    }

    /**
     * Replaces a value with the result of `change`, and returns that. After a conflict, `change` runs again.
     * Without `ttlMs` and `headers`, the entry keeps its own.
     */
    async update<T>(
        key: string,
        change: (value: T | undefined) => T | Promise<T>,
        options: UpdateOptions = {},
    ): Promise<T> {
        const turn = new Condition();
        const turns = (this.#turns.get(key) ?? new Set()).add(turn);
        this.#turns.set(key, turns);
        try {
            await turn.until(() => turns.values().next().value === turn, options.signal);
            return await this.#update(key, change, options);
        } finally {
            turns.delete(turn);
            turns.values().next().value?.notify();
            if (turns.size === 0) this.#turns.delete(key);
        }
    }

    async #update<T>(
        key: string,
        change: (value: T | undefined) => T | Promise<T>,
        options: UpdateOptions,
    ): Promise<T> {
        const { raw, session } = this.#ctx;
        const deadline = performance.now() + session.connection.retryForMs;
        for (let conflicts = 0; ; conflicts++) {
            // This read waits for its turn among the key's writers, so it must not hold up the session.
            const found = await raw
                .getEntry({ name: this.#name(key), forUpdate: true }, options)
                .catch(ignoring(EntryNotFound));
            const value = await change(found?.entry && valueOf<T>(found.entry));
            try {
                const request = updateRequest(this.#name(key), value, found?.entry, options);
                await this.#write({ case: "putEntry", value: request }, options.fence);
                return value;
            } catch (error) {
                if (!(error instanceof ConditionFailed) || performance.now() > deadline) throw error;
                await sleep(backoffMs(conflicts) / 10, options.signal);
            }
        }
    }

    /** Lists the entries under a prefix by key. */
    async *list<T = unknown>(prefix = "", options: ListOptions = {}): AsyncGenerator<Entry<T>, void> {
        const { reverse, startKey, limit } = options;
        let left = limit === undefined ? Infinity : requireInteger("limit", limit, 0);
        const request = {
            parent: this.#ctx.parent,
            prefix,
            reverse,
            startKey,
            pageSize: Math.min(left, MAX_PAGE_SIZE),
        };
        for await (const page of pages(this.#ctx.raw.listEntries, request, options)) {
            for (const entry of page.entries.slice(0, left)) yield entryOf<T>(entry);
            if ((left -= page.entries.length) <= 0) return;
        }
    }

    /**
     * Yields the values under a prefix in key order: at once, and after each whole commit. A slow reader skips to
     * the newest. Each turn updates the same map, so copy it to keep it.
     */
    watch<T = unknown>(prefix = "", { signal }: Abortable = {}): AsyncGenerator<ReadonlyMap<string, T>, void> {
        return this.#watch({ prefix }, valueOf<T>, signal);
    }

    /** Like `watch`, but with whole entries. */
    watchEntries<T = unknown>(
        prefix = "",
        { signal }: Abortable = {},
    ): AsyncGenerator<ReadonlyMap<string, Entry<T>>, void> {
        return this.#watch({ prefix }, entryOf<T>, signal);
    }

    /** Yields one key's value, or `undefined` while it is absent: at once, and after each change. */
    async *watchKey<T = unknown>(key: string, { signal }: Abortable = {}): AsyncGenerator<T | undefined, void> {
        if (!key) throw new FieldInvalid("the key must not be empty", { metadata: { field: "key" } });
        for await (const values of this.#watch({ key }, valueOf<T>, signal)) yield values.get(key);
    }

    #watch<T>(selector: { prefix: string } | { key: string }, convert: (entry: api.Entry) => T, signal?: AbortSignal) {
        const { session } = this.#ctx;
        return session.whileOpen((stopped) => watchEntries(session, selector, convert, stopped), signal);
    }

    async #write(
        write: Extract<Write, { case: `${string}Entry` }>,
        fence?: Lock,
    ): Promise<{ revision: bigint; sum?: bigint; deleted?: boolean }> {
        if (!fence) return this.#ctx.session.request(write.case, write.value);
        const tx = new Transaction(this.#ctx);
        tx.fence(fence);
        return present((await tx.commit(write)).results[0]);
    }

    #name(key: string): string {
        return `${this.#ctx.parent}/state/${key}`;
    }
}
