// Runs a job's steps, or repeats their stored results and failures.
//
// A failure is stored once the handler moves past it, so that later attempts take the same branch.
// A failure that ends the attempt is forgotten, so that the next attempt tries the step again.

import { Reject } from "../errors.js";
import { JobStep_Kind as Kind, JobStep_State as State } from "../generated/api.js";
import { FieldInvalid } from "../generated/errors.js";
import { present } from "../raw.js";
import { type Value, decode, jobValue } from "../values.js";
import { Condition } from "../waiting.js";
import { StepFailed, causesOf, hopeless, isRefusal, unstorable } from "./errors.js";
import { type ErrorClass, type Failure, describeFailure, rebuildFailure } from "./failure.js";
import type { LeasedJob } from "./job.js";
import type { Entry } from "./journal.js";
import type { Step } from "./output.js";
import { pack, unpack } from "./packing.js";
import { inScope } from "./scope.js";
import { inSpan } from "./spans.js";

/** Time that running steps get to finish after their handler has thrown. The next attempt would run them again. */
const FINISH_MS = 5000;

export interface StepOptions {
    /** The classes of this step's errors, so that another process can repeat a failure with its class. */
    errors?: readonly ErrorClass[];
}

/** A failure that a step has thrown in this delivery. */
interface Thrown {
    error: unknown;
    /** True if the step has run in this delivery, and the handler has begun nothing since. */
    isLatest: boolean;
    /** Stores the failure, if that has not happened yet. */
    store?: () => Promise<void>;
}

export class Steps {
    /** The names in use, each with the steps that enclose it. */
    #names = new Map<string, readonly Step[]>();
    #thrown = new Map<string, Thrown>();
    /** Number of steps that have begun, and have not returned or thrown. */
    #active = 0;
    #changed = new Condition();

    constructor(private readonly job: LeasedJob<unknown>) {}

    async run(name: string, work: () => unknown, { errors = [] }: StepOptions): Promise<unknown> {
        const { job } = this;
        const outer = job.output.enclosingSteps();
        if (!job.isParked) job.signal.throwIfAborted();
        if (job.isOver && outer.length === 0) return never();
        const key = this.#keyOf(name);
        this.claim(key, outer);
        this.#active++;
        try {
            const entry = await this.find(key, Kind.WORK);
            const { data, contentType } = await (entry
                ? this.#repeat(key, entry, outer, errors)
                : this.#runAnew(key, work, outer));
            return decode(data, contentType);
        } finally {
            this.#active--;
        }
    }

    /** Reserves the name of a step or wait, and notes that the handler has moved past the failures so far. */
    claim(name: string, outer: readonly Step[] = []): void {
        if (typeof name !== "string" || name === "")
            throw hopeless(new FieldInvalid("a step or wait needs a name", { metadata: { field: "name" } }));
        if (this.#names.has(name))
            throw new Reject(`the job has two steps or waits named "${name}": add a number to the name`);
        this.#names.set(name, outer);
        this.moveOn();
    }

    release(name: string): void {
        this.#names.delete(name);
    }

    moveOn(): void {
        for (const thrown of this.#thrown.values()) {
            // An error aborts the job, and reaches the handler through the step that it is beginning.
            if (thrown.store) this.job.replay.begin(thrown.store).catch(() => {});
            thrown.store = undefined;
            thrown.isLatest = false;
        }
    }

    /** Returns what an earlier delivery has stored under a name. */
    async find(name: string, kind: Kind): Promise<Entry | undefined> {
        const { replay } = this.job;
        await replay.load();
        const entry = replay.journal.get(name);
        if (!entry || entry.kind === kind) return entry;
        const [was, is] = [entry.kind, kind].map((one) => Kind[one].toLowerCase());
        throw new Reject(`the job has "${name}" as ${was}, and the handler now uses it as ${is}: choose a new name`);
    }

    /** Prepares the next attempt after the handler has thrown. Returns a remark for the attempt's reason, if any. */
    async fail(error: unknown): Promise<string> {
        const { job } = this;
        await this.#changed.atMost(FINISH_MS, () => job.output.running.size === 0 || job.signal.aborted);
        const causes = causesOf(error);
        let remark = "";
        for (const [key, thrown] of this.#thrown) {
            if (!thrown.isLatest && !causes.has(thrown.error)) continue;
            // The handler caught the real class, and running the step again could take the other branch.
            if (thrown.error instanceof StepFailed)
                remark = `list the error's class in \`errors\` of the step "${key}": `;
            else this.#forget(key);
        }
        return remark;
    }

    /** A step that has failed may be begun again, as in a loop. Each try has its own record. */
    #keyOf(name: string): string {
        let key = name;
        for (let tries = 2; this.#thrown.has(key); tries++) key = `${name}#${tries}`;
        return key;
    }

    async #repeat(key: string, entry: Entry, outer: Step[], errors: readonly ErrorClass[]): Promise<Value> {
        const { output, replay } = this.job;
        const [appends, result] = unpack(present(entry.value));
        await replay.step(key, () => output.repeat(key, entry.number, appends, outer));
        if (entry.state !== State.FAILED) return result;
        const error = rebuildFailure(decode(result.data, result.contentType) as Failure, errors);
        this.#thrown.set(key, { error, isLatest: false });
        throw error;
    }

    async #runAnew(key: string, work: () => unknown, outer: Step[]): Promise<Value> {
        const { job } = this;
        await job.replay.start();
        if (job.isOver && outer.length === 0) return never();
        const step = job.output.startStep();
        const outcome = await inSpan(`step ${key}`, () => inScope({ job, steps: [...outer, step] }, work)).then(
            (returned) => ({ returned }),
            (error: unknown) => ({ error }),
        );
        await job.output.endStep(step);
        this.#changed.notify();
        job.replay.wake();
        // Some libraries end a stream without an error when its signal is aborted.
        if (job.signal.aborted) throw "error" in outcome ? outcome.error : job.signal.reason;
        if (job.isEnded) return never();
        if ("error" in outcome) return this.#throw(key, outcome.error, step, outer);

        let result;
        try {
            result = jobValue(outcome.returned ?? null);
        } catch (error) {
            throw job.abort(unstorable(`the result of the step "${key}"`, error));
        }
        await job.replay.store(this.#writer(key, pack(step.appends, result), { nested: outer.length > 0 }));
        await job.replay.step(key);
        return result;
    }

    async #throw(key: string, error: unknown, step: Step, outer: Step[]): Promise<never> {
        const { replay, output, isOver } = this.job;
        this.#releaseNested(step, error);
        if (isOver && outer.length === 0) throw error;
        const value = pack(step.appends, jobValue(describeFailure(error)));
        const store = this.#writer(key, value, { failed: true, nested: outer.length > 0 });
        const thrown: Thrown = { error, isLatest: true, store };
        // A failure that can take part in a race needs its number now.
        if (this.#active > outer.length + 1 || replay.hasWaits) {
            thrown.store = undefined;
            this.#thrown.set(key, thrown);
            await replay.store(store);
            await replay.step(key);
            thrown.isLatest = true;
        } else {
            this.#thrown.set(key, thrown);
            output.unmute();
        }
        throw error;
    }

    /** Lets the next try of a failed step reach its nested steps again. It treats their failures as `fail` does. */
    #releaseNested(step: Step, error: unknown): void {
        const causes = causesOf(error);
        for (const [key, outer] of this.#names) {
            if (!outer.includes(step)) continue;
            this.#names.delete(key);
            const thrown = this.#thrown.get(key);
            this.#thrown.delete(key);
            if (thrown?.isLatest || (thrown && causes.has(thrown.error))) this.#forget(key);
        }
    }

    /** If this fails, the next attempt repeats the failure once, and then forgets it. */
    #forget(key: string): void {
        const { replay } = this.job;
        replay.store(() => replay.journal.forget(key)).catch(() => {});
    }

    /** A write that fails aborts the job, because a handler that caught its error would take the wrong branch. */
    #writer(key: string, value: Value, flags: { failed?: boolean; nested: boolean }): () => Promise<void> {
        return () =>
            this.job.replay.journal.store(key, value, flags).catch((error: unknown) => {
                throw this.job.abort(isRefusal(error) ? unstorable(`the result of the step "${key}"`, error) : error);
            });
    }
}

export function never(): Promise<never> {
    return new Promise(() => {});
}
