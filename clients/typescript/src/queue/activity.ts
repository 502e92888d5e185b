// Tells whether a handler that has an open wait is busy with something else.
//
// JavaScript cannot cancel the loser of `Promise.race`, so that wait looks awaited for ever.
// A job that parked on it during the next `await fetch(…)` might never wake.
// After `Promise.all` has got one of its results, however, the job must park.
// The difference is that only the first handler goes on, and makes new promises.

import { currentScope, runtime } from "./scope.js";

/** The watched handlers, by job. The hooks slow all promises down, so they exist only while this has entries. */
const watched = new Map<object, Activity>();
const owners = new WeakMap<object, Activity>();
let removeHooks: (() => void) | undefined;

/** The promises that a handler makes outside its steps, from now until `stop`. */
export class Activity {
    /** For each pending promise, true while it waits for one from before the start. */
    #pending = new Map<object, boolean>();

    constructor(private readonly job: object) {
        watched.set(job, this);
        removeHooks ??= runtime.promiseHooks?.createHook({
            init(promise, parent) {
                const scope = currentScope();
                const activity = scope && !scope.steps ? watched.get(scope.job) : undefined;
                if (!activity) return;
                activity.#pending.set(promise, parent !== undefined && owners.get(parent) !== activity);
                owners.set(promise, activity);
            },
            // `await` wraps a thenable in a promise whose parent is the function's own.
            before(promise) {
                const activity = owners.get(promise);
                if (activity && activity.#pending.has(promise)) activity.#pending.set(promise, false);
            },
            settled(promise) {
                const activity = owners.get(promise);
                if (activity) activity.#pending.delete(promise);
            },
        }) as typeof removeHooks;
    }

    /** True if the handler awaits something new, and nothing that is as old as its open waits. */
    get isBusy(): boolean {
        return this.#pending.size > 0 && ![...this.#pending.values()].includes(true);
    }

    stop(): void {
        this.#pending.clear();
        if (!watched.delete(this.job) || watched.size > 0) return;
        removeHooks?.();
        removeHooks = undefined;
    }
}
