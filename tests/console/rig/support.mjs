// Settings, waiting, temporary folders and the list of tests.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";

/** Limit of each wait, far above its normal duration. */
export const WAIT_MS = Number(process.env.CONSOLE_WAIT_MS ?? 60_000);

export const tests = [];
export const cleanups = [];

/** Registers a test. The tests of a file run in order, and may share pages. */
export const test = (name, run, limitMs) => void tests.push({ name, run, limitMs });
/** Registers work for the end of the file. */
export const after = (run) => void cleanups.push(run);

/** Repeats `check` until it returns without throwing, and not `false` or `null`. Returns its result. */
export async function until(check, limitMs = WAIT_MS) {
    const deadline = Date.now() + limitMs;
    for (let pauseMs = 20; ; pauseMs = Math.min(pauseMs * 1.5, 500)) {
        try {
            const result = await check();
            if (result !== false && result !== null) return result;
            throw new Error(`never held: ${check}`);
        } catch (error) {
            if (Date.now() > deadline) throw error;
        }
        await setTimeout(pauseMs);
    }
}

const parent = mkdtempSync(join(tmpdir(), "console-"));
process.on("exit", () => rmSync(parent, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Returns a new folder, which is removed at the end. */
export const temporaryFolder = () => mkdtempSync(join(parent, "t"));
