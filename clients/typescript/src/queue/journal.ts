// A worker's copy of a job's steps and waits. Its caller makes one write at a time.
//
// The cluster numbers the ends of steps and waits, and ends waits by itself.
// So a gap in the numbers means that any wait that looks open here may have ended.

import type { Duration } from "@bufbuild/protobuf/wkt";

import { JobStep_Kind as Kind, JobStep_State as State } from "../generated/api.js";
import { type Raw, pages, present } from "../raw.js";
import type { Value } from "../values.js";
import type { newItem } from "./send.js";

const PAGE_SIZE = 1000;
/** Above this number of waits, one listing is cheaper than single reads. */
const MAX_READS = 8;

export interface Entry {
    kind: Kind;
    state: State;
    number: number;
    value?: Value;
    nested?: boolean;
    child?: string;
}

export class Journal {
    /** The highest number when the job last parked. */
    parkedAfter?: number;
    #entries = new Map<string, Entry>();
    #last = 0;
    /** The waits that were open when `#last` was the highest number. */
    #current = new Set<string>();

    constructor(
        private readonly raw: Raw,
        private readonly fence: { name: string; attempt: number },
    ) {}

    get(step: string): Entry | undefined {
        return this.#entries.get(step);
    }

    /** Returns the names of the stored steps that a replay will ask for, the last one first. */
    expected(): string[] {
        const steps = [...this.#entries].filter(([, one]) => one.kind === Kind.WORK && !one.nested && one.number > 0);
        return steps.sort(([, one], [, other]) => other.number - one.number).map(([name]) => name);
    }

    isOpen(step: string): boolean {
        return this.get(step)?.state === State.OPEN;
    }

    isWithdrawn(step: string): boolean {
        const entry = this.get(step);
        return entry?.kind === Kind.SIGNAL && entry.state === State.CANCELLED;
    }

    isSurelyOpen(step: string): boolean {
        return this.#current.has(step);
    }

    /** Notes that the numbers have reached `last` without a write of this worker. */
    noteLast(last: number): void {
        if (last <= this.#last) return;
        this.#last = last;
        this.#current.clear();
    }

    async load(): Promise<void> {
        const lasts = new Set<number>();
        const entries = new Map<string, Entry>();
        for await (const page of pages(this.raw.listJobSteps, { parent: this.fence.name, pageSize: PAGE_SIZE })) {
            for (const step of page.steps) entries.set(step.name, step);
            lasts.add(page.lastStep);
            this.parkedAfter = page.parkedAfterStep;
        }
        if (lasts.size > 1) return this.load();
        this.#entries = entries;
        this.#last = Math.max(...lasts);
        this.#current = new Set([...entries.keys()].filter((step) => this.isOpen(step)));
    }

    /** Reads waits that may have ended. */
    async refresh(waits: string[]): Promise<void> {
        if (waits.length > MAX_READS) return this.load();
        const read = async (step: string) => {
            const { step: entry, result } = await this.raw.getJobStep({ name: this.fence.name, step });
            return { ...present(entry), value: result ?? entry?.value };
        };
        const entries = await Promise.all(waits.map(read));
        for (const entry of entries.sort((one, other) => one.number - other.number)) this.#note(entry.name, entry);
    }

    async store(step: string, value: Value, { failed = false, nested = false }): Promise<void> {
        const { stepNumber } = await this.raw.updateJob({ ...this.fence, step, result: value, failed, nested });
        this.#note(step, { kind: Kind.WORK, state: failed ? State.FAILED : State.COMPLETE, number: stepNumber, value });
    }

    /** Deletes a step's failure, if one is stored. */
    async forget(step: string): Promise<void> {
        if (this.get(step)?.state !== State.FAILED) return;
        await this.raw.updateJob({ ...this.fence, step, forget: true });
        this.#entries.delete(step);
    }

    /** Ends a wait for a signal, and gives back the signal that it has taken. A timed-out wait stays as it is. */
    async withdraw(step: string): Promise<void> {
        const { stepNumber } = await this.raw.updateJob({ ...this.fence, step, forget: true });
        if (stepNumber === 0) return this.refresh([step]);
        this.#note(step, { kind: Kind.SIGNAL, state: State.CANCELLED, number: stepNumber });
    }

    async beginWait(step: string, wait: { signal?: string; timeout?: Duration }): Promise<void> {
        const { stepNumber } = await this.raw.beginJobWait({ ...this.fence, step, ...wait });
        this.#note(step, { kind: wait.signal ? Kind.SIGNAL : Kind.SLEEP, state: State.OPEN, number: stepNumber });
    }

    async spawn(step: string, queue: string, item: ReturnType<typeof newItem>): Promise<void> {
        const { child } = await this.raw.spawnJob({ ...this.fence, step, queue, item });
        this.#note(step, { kind: Kind.CHILD, state: State.OPEN, number: 0, child });
    }

    /** Returns false if one of the waits has ended. */
    async park(steps: string[]): Promise<boolean> {
        const { parked } = await this.raw.parkJob({ ...this.fence, steps });
        this.#current.clear();
        return parked;
    }

    /** A wait that ends at its beginning has a number and no value yet. It looks open until it is read. */
    #note(step: string, entry: Entry): void {
        this.noteLast(entry.number - 1);
        this.#last = Math.max(this.#last, entry.number);
        this.#entries.set(step, entry);
        if (entry.state === State.OPEN && entry.number === 0) this.#current.add(step);
        else this.#current.delete(step);
    }
}
