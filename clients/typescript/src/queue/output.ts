// What one delivery of a job has written to its streams, and which step wrote it.
//
// A retry starts a stream anew, but skips its finished steps. So a step keeps its appends, and the retry repeats them.
// After a wake, the stream still has all that was written before the wait. It is muted until the handler passes that.

import { Reject } from "../errors.js";
import { StreamClosed } from "../generated/errors.js";
import { StreamWriter, fenceOf } from "../stream/writer.js";
import { jobValue } from "../values.js";
import type { LeasedJob } from "./job.js";
import { Appends, type Opening } from "./packing.js";
import { Retry } from "./errors.js";
import { currentScope, runtime } from "./scope.js";

export interface Step {
    appends: Appends;
    /** The streams whose writers were open when the step began. */
    reachable: Set<string>;
}

export class Output {
    readonly running = new Set<Step>();
    #writers = new Map<string, StreamWriter>();
    #opened = new Set<string>();
    /** Streams that a writer has finished. Further writers continue them. */
    #written = new Set<string>();
    /** Streams whose writers have not returned. */
    #broken = new Set<string>();
    /** Streams that lack data which cannot be repeated. */
    #cut = new Set<string>();
    /** Streams that have the data from before the job parked. */
    #kept = new Set<string>();
    /** By kept stream: the bytes that the replay has not appended again, and those after the wait that may be them. */
    #gaps = new Map<string, { unrepeated: number; doubtful: number }>();
    #isMuted = true;
    #hasDropped = false;
    /** The enclosing steps of the stored appends that are being repeated. */
    #repeating?: Step[];

    constructor(private readonly job: LeasedJob<unknown>) {}

    /** The streams that must not become complete with the job. */
    get incomplete(): Set<string> {
        return new Set([...this.#broken, ...this.#cut]);
    }

    /** True if data was dropped as a repetition, although the handler has not reached the wait that woke it. */
    get hasMissedWait(): boolean {
        return this.#isMuted && this.#hasDropped;
    }

    /** Ends the attempt if a branch that is slow to replay may have appended its text twice. */
    checkRepeats(): void {
        if ([...this.#gaps.values()].some(({ unrepeated, doubtful }) => unrepeated > 0 && doubtful >= unrepeated)) {
            const reason = "a branch has appended after its wait, so the streams start anew";
            throw new Retry({ delayMs: 0, spare: true, reason });
        }
    }

    /** Returns the running steps that enclose the caller. A browser cannot tell, and gets none. */
    enclosingSteps(): Step[] {
        return (currentScope()?.steps ?? []).filter((step) => this.running.has(step));
    }

    /** Returns the steps that an append counts for. In a browser, these are all that run. */
    authors(): Step[] {
        return this.#repeating ?? (runtime.storage ? this.enclosingSteps() : [...this.running]);
    }

    startStep(): Step {
        const step = { appends: new Appends(), reachable: new Set(this.#writers.keys()) };
        this.running.add(step);
        return step;
    }

    /** A step keeps no data of a stream with `resume`, so that data must be durable before the step is. */
    async endStep(step: Step): Promise<void> {
        for (const [path, { opening }] of step.appends.data) {
            const out = opening.restart ? undefined : this.#writers.get(path);
            await out?.flush().catch(() => step.appends.mark(path, "too large"));
        }
        this.running.delete(step);
    }

    unmute(): void {
        this.#isMuted = false;
    }

    async flush(): Promise<void> {
        for (const out of this.#writers.values()) await out.flush();
    }

    async write<R>(path: string, opening: Opening, produce: (out: StreamWriter) => R | Promise<R>): Promise<R> {
        const steps = this.authors();
        const hasGap = opening.restart && this.#written.has(path) && this.#broken.has(path);
        const out = await this.job.awaited(this.#open(path, opening, steps));
        try {
            const result = await produce(out);
            await this.job.awaited(out.finish());
            if (!hasGap) this.#broken.delete(path);
            this.#written.add(path);
            return result;
        } catch (error) {
            for (const { appends } of steps) appends.mark(path, "broken");
            await this.job.awaited(out.finish()).catch(() => {});
            throw error;
        } finally {
            this.#writers.delete(path);
        }
    }

    /** Appends what a stored step has appended, unless the stream still has it. */
    async repeat(step: string, number: number, { data, marks }: Appends, outer: Step[]): Promise<void> {
        const { journal } = this.job.replay;
        const isKept = (path: string) => this.#kept.has(path) && number <= (journal.parkedAfter ?? 0);
        const asOuter = <R>(work: () => R): R => {
            this.#repeating = outer;
            try {
                return work();
            } finally {
                this.#repeating = undefined;
            }
        };
        for (const [path, { opening, parts }] of data) {
            const push = (out: StreamWriter) =>
                asOuter(() => {
                    for (const part of parts) {
                        if (!isKept(path)) void out.push(part);
                        else {
                            this.#note(path, opening, outer, part);
                            this.#noteRepeated(path, part);
                        }
                    }
                });
            const [open, wasWritten] = [this.#writers.get(path), this.#written.has(path)];
            if (open) push(open);
            else await asOuter(() => this.write(path, opening, push));
            if (open || !marks.get(path)?.has("broken")) continue;
            this.#broken.add(path);
            if (!wasWritten) this.#written.delete(path);
        }
        for (const [path, found] of marks) {
            for (const { appends } of outer) for (const mark of found) appends.mark(path, mark);
            const warn = (text: string) => console.warn(`the stream ${path} of the job ${this.job.id} ${text}`);
            if (found.has("unclear") && !isKept(path))
                warn(`lacks any data that callbacks of the step "${step}" have appended: append inside the step`);
            if (found.has("too large")) this.#gaps.delete(path);
            // A later delivery that keeps the stream learns from this record that it is cut.
            const record = `${step}#cut`;
            if (!found.has("too large") || (isKept(path) && !journal.get(record))) continue;
            warn(`will fail, because the step "${step}" has appended more than it can keep: use smaller steps`);
            this.#cut.add(path);
            if (!journal.get(record)) await journal.store(record, jobValue(null), { nested: true });
        }
    }

    async #open(path: string, opening: Opening, steps: Step[]): Promise<StreamWriter> {
        const { job } = this;
        const common = {
            name: `${job.parent}/streams/${path}`,
            contentType: opening.contentType,
            writer: fenceOf(job),
        };
        const restart = opening.restart && !this.#written.has(path) && !(this.#isMuted && this.#kept.has(path));
        const opened = await job
            .call(() => job.raw.appendToStream({ ...common, ...opening, restart }))
            .catch((cause: unknown) => {
                if (!(cause instanceof StreamClosed)) throw cause;
                const remedy = "put `job.id` into its path, or delete it first";
                throw new Reject(`the stream ${path} has ended or belongs to another job: ${remedy}`, { cause });
            });
        const hasData = opened.endOffset > opened.startOffset;
        if (!hasData) this.#kept.delete(path);
        else if (!this.#opened.has(path) && (restart || (await this.#hasParked()))) this.#kept.add(path);
        if (restart && !this.#opened.has(path))
            this.#gaps.set(path, { unrepeated: Number(opened.endOffset - opened.startOffset), doubtful: 0 });
        this.#opened.add(path);

        const send = (data: Uint8Array, ifEndOffset: bigint) =>
            job.call(() => job.raw.appendToStream({ ...common, data, ifEndOffset }));
        const out = new StreamWriter(opened, opening.contentType, send, (data) => this.#admit(path, opening, data));
        for (const { appends } of restart ? steps : []) {
            appends.data.delete(path);
            appends.marks.delete(path);
        }
        this.#note(path, opening, steps);
        this.#broken.add(path);
        this.#writers.set(path, out);
        return out;
    }

    async #hasParked(): Promise<boolean> {
        if (this.job.tries === this.job.attempt) return false;
        await this.job.replay.load();
        return this.job.replay.journal.parkedAfter !== undefined;
    }

    /** Notes an append, and returns false if it must be dropped. */
    #admit(path: string, opening: Opening, data: Uint8Array): boolean {
        if (this.job.isParked) return false;
        const steps = this.authors();
        this.#note(path, opening, steps, data);
        if (steps.length > 0 || this.#repeating || data.length === 0) return true;
        if (this.#isMuted && this.#kept.has(path)) {
            this.#hasDropped ||= opening.restart;
            this.#noteRepeated(path, data);
            return false;
        }
        const gap = this.#gaps.get(path);
        if (gap && this.running.size === 0 && data.length <= gap.unrepeated) gap.doubtful += data.length;
        for (const step of opening.restart ? this.running : [])
            if (step.reachable.has(path)) step.appends.mark(path, "unclear");
        return true;
    }

    #noteRepeated(path: string, data: Uint8Array): void {
        const gap = this.#gaps.get(path);
        if (gap) gap.unrepeated -= data.length;
    }

    #note(path: string, opening: Opening, steps: Step[], data?: Uint8Array): void {
        for (const { appends } of steps) {
            const append = appends.data.get(path) ?? { opening, parts: [] };
            if (data?.length && opening.restart) append.parts.push(data);
            appends.data.set(path, append);
        }
    }
}
