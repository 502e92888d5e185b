// Runs writes, each once for each intention.

import { type MouseEvent, useRef, useState } from "react";

import { noteRefusal, refresh } from "../data";
import { releaseRows } from "./heldRows";
import { describeError, toast } from "./Toast";

/** Longer than the pause within a double click, a double tap or a double press of a key. */
const DOUBLE_MS = 600;
const DOUBLE_PIXELS = 8;
/** Longest wait for the reads that follow a write. */
const SETTLE_MS = 1500;

let clicks: globalThis.MouseEvent[] = [];
let lastInput = 0;
/** Set while the screen may not yet show the person's own last write. */
export let settling: Promise<unknown> | undefined;

addEventListener("click", (click) => (clicks = [click, ...clicks.slice(0, 1)]), true);
addEventListener("input", ({ timeStamp }) => (lastInput = timeStamp), true);

/** The first click may have put another button under the pointer, so this compares places and not buttons. */
export function isSecondClick({ detail, timeStamp, clientX, clientY }: MouseEvent): boolean {
    const first = clicks[1];
    if (detail !== 1 || !first) return detail > 1;
    const isNear = Math.hypot(clientX - first.clientX, clientY - first.clientY) < DOUBLE_PIXELS;
    return isNear && first.timeStamp > lastInput && timeStamp - first.timeStamp < DOUBLE_MS;
}

/**
 * Runs a write that has no `Action`, such as a post. `run` returns true after success.
 * It does nothing during another run, or just after one if the person has typed nothing since.
 */
export function useWrite(onError: (error: unknown) => void = (error) => toast(describeError(error), "bad")) {
    const [isRunning, setRunning] = useState(false);
    const last = useRef({ isRunning: false, began: -Infinity });
    const run = async (write: () => unknown, done?: string): Promise<boolean> => {
        const began = performance.now();
        const isRepeat = last.current.began > lastInput && began - last.current.began < DOUBLE_MS;
        if (last.current.isRunning || isRepeat) return false;
        last.current.isRunning = true;
        setRunning(true);
        try {
            await write();
            last.current.began = began;
            if (done) toast(done);
            return true;
        } catch (error) {
            noteRefusal(error);
            onError(error);
            return false;
        } finally {
            last.current.isRunning = false;
            setRunning(false);
            readAgain();
        }
    };
    return { run, isRunning };
}

function readAgain(): void {
    const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
    // The cache tells the screen of new data in a timer of its own.
    const drawn = refresh()
        .then(releaseRows)
        .then(() => pause(0));
    const own = (settling = Promise.race([drawn, pause(SETTLE_MS)]));
    void own.then(() => settling === own && (settling = undefined));
}
