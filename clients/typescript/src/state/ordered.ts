// A map in the order of its keys.
//
// Placing a key costs the entries after it, so a large map does that only when the program iterates over it.

import { compareKeys } from "../values.js";

/** Up to this size, the order also holds for `structuredClone`, which calls no method of the map. */
const MAX_EAGER_ENTRIES = 256;

export class Ordered<T> {
    readonly map = new Map<string, T>();
    /** The sorted keys, which include deleted ones until the next clean-up. */
    #keys: string[] = [];
    #added: string[] = [];

    constructor() {
        // A subclass would not be deeply equal to a `Map`.
        for (const name of ["keys", "values", "entries", "forEach", Symbol.iterator] as const) {
            const value = (...given: unknown[]): unknown => {
                this.#sort();
                return Reflect.apply(Map.prototype[name], this.map, given);
            };
            Object.defineProperty(this.map, name, { value });
        }
    }

    set(key: string, value: T): void {
        if (!this.map.has(key)) this.#added.push(key);
        this.map.set(key, value);
    }

    /** Ends a series of changes. Sorts if that costs little for each new key, which also bounds their list. */
    settle(): void {
        if (this.map.size <= MAX_EAGER_ENTRIES + this.#added.length) this.#sort();
    }

    /** Moves the new keys to their places. */
    #sort(): void {
        const moved = this.#added.splice(0).sort(compareKeys);
        const [first] = moved;
        if (first === undefined) return;
        const later = this.#keys.splice(this.#keys.findLastIndex((key) => compareKeys(key, first) < 0) + 1);
        for (const key of new Set(later.concat(moved).sort(compareKeys))) {
            const value = this.map.get(key) as T;
            if (!this.map.delete(key)) continue;
            this.map.set(key, value);
            this.#keys.push(key);
        }
        if (this.#keys.length > 2 * this.map.size) this.#keys = [...this.map.keys()];
    }
}
