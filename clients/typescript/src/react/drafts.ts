// The values that setters have written, and that the hooks show until the room confirms or refuses them.

import type { State } from "../state.js";
import { decode, encode } from "../values.js";
import { sleep } from "../waiting.js";

export type Change<T> = T | undefined | ((old: T | undefined) => T);
export type Shown = ReadonlyMap<string, unknown>;

type Update = (old: unknown) => unknown;

interface Writes {
    /** Settles when all writes of the key have ended. */
    all: Promise<unknown>;
    /** The latest update. It reads first, so a later put would overtake it. */
    update?: Promise<unknown>;
    /** The updates after the latest put. */
    batch?: Batch;
}

const byState = new WeakMap<State, Drafts>();

export class Drafts {
    /** Replaced at each change. A deleted key has `undefined`. */
    shown: Shown = new Map();
    readonly listeners = new Set<(key: string) => void>();
    #writes = new Map<string, Writes>();

    private constructor(private readonly state: State) {}

    static of(state: State): Drafts {
        const drafts = byState.get(state) ?? new Drafts(state);
        byState.set(state, drafts);
        return drafts;
    }

    /** Writes after the key's earlier changes. `stored` is absent while the entry loads. */
    async set<T>(key: string, change: Change<T>, stored?: { value: T | undefined }): Promise<void> {
        const old = this.shown.has(key) ? { value: this.shown.get(key) as T } : stored;
        const earlier = this.#writes.get(key);
        let update = earlier?.update;
        let write: Promise<unknown>;
        let batch;
        if (change instanceof Function) {
            if (old) this.#predict(key, () => change(asStored(old.value)));
            batch = earlier?.batch?.isOpen ? earlier.batch : new Batch(this.state, key, earlier?.all);
            write = batch.add(change as Update);
            update = write.catch(() => {});
        } else {
            const value = asStored(change);
            this.#show(key, new Map(this.shown).set(key, value));
            const send = (): Promise<unknown> =>
                value === undefined ? this.state.delete(key) : this.state.put(key, value);
            write = update ? update.then(send) : send();
        }
        const writes = { all: Promise.allSettled([earlier?.all, write]).then(() => {}), update, batch };
        this.#writes.set(key, writes);
        void this.#retire(key, writes, write);
        await write;
    }

    async settled(): Promise<void> {
        await Promise.all(Array.from(this.#writes.values(), ({ all }) => all));
    }

    #predict(key: string, compute: () => unknown): void {
        try {
            this.#show(key, new Map(this.shown).set(key, asStored(compute())));
        } catch {
            // The update runs the function on the stored value, and reports its error.
        }
    }

    async #retire(key: string, writes: Writes, last: Promise<unknown>): Promise<void> {
        await writes.all;
        if (this.#writes.get(key) !== writes) return;
        // The reply to a read follows the events of earlier writes, which the watches then pass on within this task.
        await last.then(() => this.state.entry(key)).catch(() => {});
        await sleep(0);
        if (this.#writes.get(key) !== writes) return;
        this.#writes.delete(key);
        const shown = new Map(this.shown);
        if (shown.delete(key)) this.#show(key, shown);
    }

    #show(key: string, shown: Shown): void {
        this.shown = shown;
        for (const listener of this.listeners) listener(key);
    }
}

/** The updates that wait for the same earlier write. They share one read and one write. */
class Batch {
    isOpen = true;
    #steps: { update: Update; failure?: { error: unknown } }[] = [];
    #written: Promise<unknown>;

    constructor(state: State, key: string, earlier?: Promise<unknown>) {
        this.#written = Promise.resolve(earlier)
            .then(() => state.update(key, (old) => this.#apply(old)))
            .finally(() => (this.isOpen = false));
    }

    async add(update: Update): Promise<void> {
        const index = this.#steps.push({ update }) - 1;
        await this.#written;
        const failure = this.#steps[index]?.failure;
        if (failure) throw failure.error;
    }

    async #apply(value: unknown): Promise<unknown> {
        this.isOpen = false;
        for (const step of this.#steps) {
            try {
                value = asStored(await step.update(asStored(value)));
                step.failure = undefined;
            } catch (error) {
                step.failure = { error };
            }
        }
        if (this.#steps.every((step) => step.failure)) throw this.#steps[0]?.failure?.error;
        return value;
    }
}

/** Returns a copy in the form in which the room will return the value. */
function asStored<T>(value: T): T {
    if (value === undefined) return value;
    const { body, contentType } = encode(value);
    return decode(body, contentType) as T;
}
