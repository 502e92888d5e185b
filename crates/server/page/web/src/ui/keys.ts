// Keyboard shortcuts.

import { type KeyboardEvent as ReactKeyboardEvent, useEffect, useEffectEvent } from "react";

/** Handles a key, unless a dialog, a menu or a field has the keyboard. */
export function useKey(key: string, handle: () => void): void {
    const listener = useEffectEvent((event: KeyboardEvent) => {
        if (event.key !== key || event.defaultPrevented || event.ctrlKey || event.metaKey) return;
        if (document.querySelector("dialog[open], .menu:popover-open")) return;
        const [target] = event.composedPath();
        if (
            target instanceof Element &&
            target.matches("input:not([type=checkbox]), textarea, select, [contenteditable]")
        )
            return;
        event.preventDefault();
        handle();
    });
    useEffect(() => {
        addEventListener("keydown", listener);
        return () => removeEventListener("keydown", listener);
    }, []);
}

/** Lets Tab leave a list from the focused row, instead of visiting each of its rows. The arrow keys do that. */
export function leaveRowsAtTab({ key, target, currentTarget }: ReactKeyboardEvent<HTMLElement>): void {
    if (key !== "Tab") return;
    const others = Array.from(currentTarget.children as HTMLCollectionOf<HTMLElement>).filter(
        (row) => !row.contains(target as Node),
    );
    // The browser moves the focus after this handler, and skips what is inert.
    for (const row of others) row.inert = true;
    setTimeout(() => others.forEach((row) => (row.inert = false)));
}

/** Returns a handler with which the arrow keys move the focus among the elements that match `selector`. */
export function arrowKeys(selector: string, [back, forward] = ["ArrowUp", "ArrowDown"]) {
    return (event: ReactKeyboardEvent<HTMLElement>) => {
        if (event.key !== back && event.key !== forward) return;
        const items = Array.from(event.currentTarget.querySelectorAll<HTMLElement>(selector));
        const index = items.indexOf(event.target as HTMLElement);
        if (index < 0) return;
        event.preventDefault();
        items[index + (event.key === back ? -1 : 1)]?.focus();
    };
}
