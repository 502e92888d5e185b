// Settings that stay in this browser, and that all its tabs share.

import { project } from "./session";
import { Store, readStored, useStore } from "./store";

export interface Pin {
    kind: "room" | "team";
    name: string;
}

const stores = new Map<string, Store<unknown>>();

addEventListener("storage", ({ key }) => key && stores.get(key)?.set(readStored(localStorage, key, undefined)));

export function usePreference<T>(name: string, fallback: T): [T, (value: T) => void] {
    const key = `conclave.${name}`;
    const store = stores.get(key) ?? new Store<unknown>(readStored(localStorage, key, undefined));
    stores.set(key, store);
    const set = (value: T) => {
        store.set(value);
        localStorage.setItem(key, JSON.stringify(value ?? null));
    };
    return [(useStore(store) as T | undefined) ?? fallback, set];
}

export function usePins() {
    const [pins, setPins] = usePreference<Pin[]>(`pins.${project}`, []);
    const without = (kind: Pin["kind"], name: string) => pins.filter((pin) => pin.kind !== kind || pin.name !== name);
    const isPinned = (kind: Pin["kind"], name: string) => without(kind, name).length < pins.length;
    const toggle = (kind: Pin["kind"], name: string) =>
        setPins(isPinned(kind, name) ? without(kind, name) : [...pins, { kind, name }]);
    return { pins, isPinned, toggle };
}
