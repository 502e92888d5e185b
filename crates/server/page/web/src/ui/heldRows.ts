// Keeps rows in their places while the pointer is over them. Their content stays live.

import { type PointerEvent, useEffect, useMemo, useState } from "react";

const RELEASE = "conclave-release-rows";
/** The person's own doing may move rows. */
const RELEASING_EVENTS = [RELEASE, "input", "keydown", "popstate"];
const NONE: ReadonlySet<string> = new Set();

export function releaseRows(): void {
    dispatchEvent(new Event(RELEASE));
}

/** Returns the rows to draw, the keys of those that no longer exist, and the handlers for their container. */
export function useHeldRows<Row>(rows: readonly Row[], keyOf: (row: Row) => string) {
    const [held, setHeld] = useState<readonly Row[]>();
    const release = () => setHeld(undefined);
    useEffect(() => {
        // Listen from the start: a click can follow the pointer's move before the hold is drawn.
        for (const name of RELEASING_EVENTS) addEventListener(name, release);
        return () => RELEASING_EVENTS.forEach((name) => removeEventListener(name, release));
    }, []);
    const view = useMemo(
        () => (held?.length && held !== rows ? merge(held, rows, keyOf) : { shown: rows, gone: NONE, waiting: 0 }),
        [held, rows],
    );
    const onPointerMove = ({ pointerType }: PointerEvent) => {
        if (pointerType === "mouse" && view.shown.length !== held?.length) setHeld(view.shown);
    };
    return { ...view, release, handlers: { onPointerMove, onPointerLeave: release } };
}

function merge<Row>(held: readonly Row[], rows: readonly Row[], keyOf: (row: Row) => string) {
    const current = new Map(rows.map((row) => [keyOf(row), row]));
    const heldKeys = new Set(held.map((row) => keyOf(row)));
    const gone: ReadonlySet<string> = new Set([...heldKeys].filter((key) => !current.has(key)));
    // Rows at the end move no others.
    const last = rows.findLastIndex((row) => heldKeys.has(keyOf(row)));
    const shown = held.map((row) => current.get(keyOf(row)) ?? row).concat(last < 0 ? [] : rows.slice(last + 1));
    return { shown, gone, waiting: rows.length - (shown.length - gone.size) };
}
