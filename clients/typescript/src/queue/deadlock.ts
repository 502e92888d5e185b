// Ends the wait of handlers that fill all slots of their worker while they await jobs of its own queue.

import { type Abortable, onAbort } from "../waiting.js";
import { Deadlock } from "./errors.js";
import type { JobHandle, JobStatus } from "./handle.js";
import type { Lease } from "./leases.js";

/** Another worker would have started the awaited jobs by then. */
const DEADLOCK_MS = 3000;

export class DeadlockGuard {
    /** The waits for jobs that are not running, each with the lease whose slot it holds. */
    #blocked = new Map<AbortController, Lease>();
    #timer?: ReturnType<typeof setTimeout>;

    constructor(private readonly slots: number) {}

    /** Like `handle.watch`, but throws `Deadlock` if no slot can become free. */
    async *watch<Result, Progress>(
        lease: Lease,
        handle: JobHandle<Result, Progress>,
        { signal }: Abortable = {},
    ): AsyncGenerator<JobStatus<Result, Progress>, void> {
        const wait = new AbortController();
        const stopListening = onAbort(signal, () => wait.abort(signal?.reason));
        try {
            for await (const status of handle.watch({ signal: wait.signal })) {
                if (status.state === "waiting") this.#blocked.set(wait, lease);
                else this.#blocked.delete(wait);
                this.#check();
                yield status;
            }
        } finally {
            stopListening();
            this.#blocked.delete(wait);
            this.#check();
        }
    }

    #check(): void {
        if (this.#isStuck()) this.#timer ??= setTimeout(() => this.#break(), DEADLOCK_MS);
        else this.#stopTimer();
    }

    #isStuck(): boolean {
        if (this.#blocked.size < this.slots) return false;
        return new Set([...this.#blocked.values()].filter((lease) => !lease.isDropped)).size >= this.slots;
    }

    #break(): void {
        this.#stopTimer();
        if (!this.#isStuck()) return;
        const message =
            `all ${this.slots} slots of the worker await jobs of its own queue, which cannot start: ` +
            "start them with `job.spawn`, whose `result` frees the slot";
        console.warn(message);
        for (const wait of this.#blocked.keys()) wait.abort(new Deadlock(message));
    }

    #stopTimer(): void {
        clearTimeout(this.#timer);
        this.#timer = undefined;
    }
}
