// Passes signals on from the waits that have lost their races to the waits that the handler still awaits.
//
// An abandoned wait stays open in the cluster, because the handler may await it again. So it can take a signal.
// It is withdrawn only once another wait needs that signal. The caller makes one call at a time, and none in a replay.

import type { Duration } from "@bufbuild/protobuf/wkt";

import { JobStep_State as State } from "../generated/api.js";
import { present } from "../raw.js";
import type { Journal } from "./journal.js";

export interface SignalWait {
    signal: string;
    timeout?: Duration;
    isAbandoned(): boolean;
}

export class Signals {
    /** The waits for a signal that the handler has asked for, and whose results it has not got. */
    readonly pending = new Map<string, SignalWait>();

    constructor(private readonly journal: Journal) {}

    /** True if an awaited wait is withdrawn, or an abandoned one may take its signal. */
    needsRepair(name: string): boolean {
        return this.journal.isWithdrawn(name) || this.#rivals(name).length > 0;
    }

    async repair(name: string): Promise<void> {
        if (this.journal.isWithdrawn(name)) {
            await this.withdrawRivals(name);
            return this.begin(name);
        }
        // The open wait takes the first signal that returns, so only the earliest may return.
        const { open, holders } = await this.#sortedRivals(name);
        for (const rival of [...open, ...holders.slice(0, 1)]) await this.journal.withdraw(rival);
        await this.journal.refresh([name]);
    }

    /** Prepares the beginning of a wait. Each signal returns to the front, so the latest returns first. */
    async withdrawRivals(name: string): Promise<void> {
        const { open, holders } = await this.#sortedRivals(name);
        for (const rival of [...open, ...holders.reverse()]) await this.journal.withdraw(rival);
    }

    begin(name: string): Promise<void> {
        const { signal, timeout } = present(this.pending.get(name));
        return this.journal.beginWait(name, { signal, timeout });
    }

    #rivals(name: string): string[] {
        const own = this.pending.get(name);
        if (!own || own.isAbandoned()) return [];
        const canHold = (rival: string) =>
            this.journal.isOpen(rival) || this.journal.get(rival)?.state === State.COMPLETE;
        return [...this.pending]
            .filter(([rival, wait]) => wait.signal === own.signal && canHold(rival) && wait.isAbandoned())
            .map(([rival]) => rival);
    }

    /** Returns the rivals that are open, and those that hold a signal, earliest first. */
    async #sortedRivals(name: string): Promise<{ open: string[]; holders: string[] }> {
        const { journal } = this;
        const isOpen = (rival: string) => journal.isOpen(rival);
        const numberOf = (rival: string) => present(journal.get(rival)).number;
        const known = this.#rivals(name);
        if (known.length > 1) await journal.refresh(known.filter(isOpen));
        const rivals = this.#rivals(name).sort((one, other) => numberOf(one) - numberOf(other));
        return { open: rivals.filter(isOpen), holders: rivals.filter((rival) => !isOpen(rival)) };
    }
}
