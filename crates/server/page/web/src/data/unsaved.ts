// Text that a person has typed and that is not stored yet. It outlives its screen, and leaving the page warns.

import { useCallback, useSyncExternalStore } from "react";

import { isSigningOut, signedIn } from "./session";
import { Store } from "./store";

/** The forms and documents with unsaved text. */
export const unsaved = new Set<object>();
/** Texts by their labels, whose form or document is gone. A dialog offers them for copying. */
export const orphaned = new Store<{ reason: string; texts: Record<string, string> }[]>([]);
const kept = new Store(new Map<string, string>());

addEventListener("beforeunload", (event) => {
    if (!isSigningOut && unsaved.size + kept.value.size + orphaned.value.length > 0) event.preventDefault();
});

/** Names the person and the project. No text passes from one to another. */
export const author = () => `${signedIn.value?.project} ${signedIn.value?.participant}`;

/** Like `useState("")`, but the text under `key` stays for as long as the page does. Empty it once it is stored. */
export function useKept(...key: string[]): [string, (text: string | ((old: string) => string)) => void] {
    const id = JSON.stringify([author(), key]);
    const set = useCallback(
        (change: string | ((old: string) => string)) => {
            const text = typeof change === "string" ? change : change(kept.value.get(id) ?? "");
            if (text) kept.value.set(id, text);
            else kept.value.delete(id);
            kept.set(kept.value);
        },
        [id],
    );
    return [useSyncExternalStore(kept.subscribe, () => kept.value.get(id) ?? ""), set];
}
