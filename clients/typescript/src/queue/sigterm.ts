// Drains the workers on SIGTERM, and then lets the signal end the process. A program's own listener takes precedence.

import process from "node:process";

import type { Drain } from "./worker.js";

const KILLED_BY_SIGTERM = 143;
const drains = new Set<Drain>();
let isTerminating = false;

/** Registers a worker until the returned function is called. */
export function handleSigterm(drain: Drain): () => void {
    if (isTerminating) void drain();
    // As the first listener, ours sees those that `once` removes. The others see no listener but themselves.
    else if (drains.size === 0) process.prependOnceListener("SIGTERM", terminate);
    drains.add(drain);
    return () => {
        drains.delete(drain);
        if (drains.size === 0) process.off("SIGTERM", terminate);
    };
}

async function terminate(): Promise<void> {
    if (process.listenerCount("SIGTERM") > 0) return;
    isTerminating = true;
    await Promise.allSettled(Array.from(drains, (drain) => drain()));
    process.kill(process.pid, "SIGTERM");
    // The first process of a container ignores that signal.
    process.exit(KILLED_BY_SIGTERM);
}
