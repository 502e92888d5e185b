// A map in the order of its keys. A new key costs only the entries after it, so appending stays cheap.

import { compareKeys } from "../values.js";

export class Ordered<T> {
    readonly map = new Map<string, T>();
    /** The sorted keys, which include deleted ones until the next clean-up. */
    #keys: string[] = [];
    #added: string[] = [];

    set(key: string, value: T): void {
        if (!this.map.has(key)) this.#added.push(key);
        this.map.set(key, value);
    }

    /** Moves the new keys to their places. */
    sort(): void {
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
