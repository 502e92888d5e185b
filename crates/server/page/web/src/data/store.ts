// A value outside React that components can follow.

import { useSyncExternalStore } from "react";

export class Store<T> {
    #listeners = new Set<() => void>();

    constructor(public value: T) {}

    set(value: T): void {
        this.value = value;
        for (const listener of this.#listeners) listener();
    }

    subscribe = (listener: () => void): (() => void) => {
        this.#listeners.add(listener);
        return () => this.#listeners.delete(listener);
    };
}

export function useStore<T>(store: Store<T>): T {
    return useSyncExternalStore(store.subscribe, () => store.value);
}

/** Reads JSON from the browser's storage. Returns `fallback` if it is missing or damaged. */
export function readStored<T>(storage: Storage, key: string, fallback: T): T {
    try {
        return (JSON.parse(storage.getItem(key) ?? "null") as T | null) ?? fallback;
    } catch {
        return fallback;
    }
}
