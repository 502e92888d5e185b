// Tells which job and steps the running code belongs to. Only Node can do this.

import type { LeasedJob } from "./job.js";
import type { Step } from "./output.js";

export interface Scope {
    job: LeasedJob<unknown>;
    /** The enclosing steps, outermost first. */
    steps?: Step[];
}

interface Storage {
    run<R>(scope: Scope | undefined, work: () => R): R;
    getStore(): Scope | undefined;
}

interface PromiseHooks {
    /** Returns the function that removes the hooks. */
    createHook(hooks: Record<"init" | "before" | "settled", (promise: object, parent?: object) => void>): unknown;
}

export const runtime: { storage?: Storage; promiseHooks?: PromiseHooks } = {};

export function currentScope(): Scope | undefined {
    return runtime.storage?.getStore();
}

export function inScope<R>(scope: Scope | undefined, work: () => R): R {
    return runtime.storage ? runtime.storage.run(scope, work) : work();
}
