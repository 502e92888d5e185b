// Gives workers the parts of Node that browsers lack.

import { AsyncLocalStorage } from "node:async_hooks";
import v8 from "node:v8";

import { runtime } from "./scope.js";

export function trackScopes(): void {
    runtime.storage ??= new AsyncLocalStorage();
    runtime.promiseHooks ??= v8.promiseHooks;
}
