// Small tools for waiting.

export interface Abortable {
    /** Ends the wait: the call or loop then throws the signal's reason. */
    signal?: AbortSignal;
}

/** Calls `listener` when the signal is or gets aborted. Returns a function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
    if (signal?.aborted) listener();
    else signal?.addEventListener("abort", listener, { once: true });
    return () => signal?.removeEventListener("abort", listener);
}

/** A condition variable with a final error. */
export class Condition {
    #waiters = new Set<() => void>();
    #failure?: { error: unknown };

    notify(): void {
        for (const wake of this.#waiters) wake();
    }

    /** Fails all present and later waits whose predicate does not hold. The first error stays. */
    fail(error: unknown): void {
        this.#failure ??= { error };
        this.notify();
    }

    async until(holds: () => boolean, signal?: AbortSignal): Promise<void> {
        for (;;) {
            signal?.throwIfAborted();
            if (holds()) return;
            if (this.#failure) throw this.#failure.error;
            await new Promise<void>((resolve) => {
                const wake = () => {
                    this.#waiters.delete(wake);
                    stopListening();
                    resolve();
                };
                const stopListening = onAbort(signal, wake);
                this.#waiters.add(wake);
            });
        }
    }

    /** Like `until`, but returns after `ms` at the latest. */
    async atMost(ms: number, holds: () => boolean, signal?: AbortSignal): Promise<void> {
        let isOver = false;
        const timer = setTimeout(() => {
            isOver = true;
            this.notify();
        }, ms);
        await this.until(() => isOver || holds(), signal).finally(() => clearTimeout(timer));
    }
}

export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Condition().atMost(ms, () => false, signal);
}

/** Returns the pause after `failures` earlier failures: 50 ms, doubled up to a second, and varied by half. */
export function backoffMs(failures: number): number {
    return Math.min(50 * 2 ** failures, 1000) * (0.5 + Math.random());
}

/** Returns a function that runs `work` in a microtask, once for all calls until then. */
export function coalesced(work: () => void): () => void {
    let isScheduled = false;
    return () => {
        if (isScheduled) return;
        isScheduled = true;
        queueMicrotask(() => {
            isScheduled = false;
            work();
        });
    };
}

/** A queue whose `shift` takes constant time at any length, unlike that of an array. */
export class Fifo<T> {
    #front: T[] = [];
    #back: T[] = [];

    get length(): number {
        return this.#front.length + this.#back.length;
    }

    push(item: T): void {
        this.#back.push(item);
    }

    peek(): T | undefined {
        return this.#front.length > 0 ? this.#front.at(-1) : this.#back[0];
    }

    shift(): T | undefined {
        if (this.#front.length === 0) this.#front = this.#back.splice(0).reverse();
        return this.#front.pop();
    }

    takeAll(): T[] {
        return this.#front.splice(0).reverse().concat(this.#back.splice(0));
    }
}
