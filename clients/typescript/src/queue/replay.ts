// Hands a handler the results of its steps and waits in their stored order, and parks the job if only waits are left.
//
// One loop takes one action at a time, and lets the handler react before the next. So each race keeps its winner.
// In order of precedence, it begins a wait, reads waits, delivers a result, starts steps, stores a step, or parks.
// A wait that has lost all its races takes no part in this, until the handler awaits it again.

import { Fifo, onAbort } from "../waiting.js";
import { Activity } from "./activity.js";
import type { LeasedJob } from "./job.js";
import { Journal } from "./journal.js";
import { inScope } from "./scope.js";
import { Signals } from "./signals.js";
import { Tracked } from "./tracked.js";

/** Time for which later results wait for the handler to reach a stored step. After that, the handler has changed. */
const EXPECT_STEP_MS = 250;
/** Time for which results wait for calls that the handler may be awaiting. Endless calls must not starve them. */
const EXPECT_CALLS_MS = 30_000;
/** Time for which work outside steps can keep a job from parking, and the interval at which that is checked. */
const ACTIVITY_MS = 30_000;
const ACTIVITY_CHECK_MS = 10;

type Action = () => unknown;

interface Waiter {
    resolve(): void;
    reject(error: unknown): void;
}

/** A request for the results of one step, or of one or more waits. */
interface Turn extends Waiter {
    names: readonly string[];
    isWait: boolean;
    isAbandoned?(): boolean;
    /** Runs just before the delivery. */
    prepare?(): Promise<void>;
}

/** Limits the time for which something may hold the loop up. Once it has run out, it never holds again. */
class Patience {
    #end?: number;
    #isSpent = false;

    constructor(private readonly ms: number) {}

    /** Returns the time left, or 0 if the loop must go on. */
    left(isHolding: boolean): number {
        this.#end = isHolding ? (this.#end ?? performance.now() + this.ms) : undefined;
        const left = this.#end === undefined ? 0 : this.#end - performance.now();
        this.#isSpent ||= left < 0;
        return this.#isSpent ? 0 : left;
    }
}

export class Replay {
    readonly journal: Journal;
    readonly signals: Signals;
    #loaded?: Promise<void>;
    #begins = new Fifo<Action>();
    #stores = new Fifo<Action>();
    #turns = new Set<Turn>();
    #starts: Waiter[] = [];
    /** The stored steps that have not been delivered, the next one last. */
    #expected: string[] = [];
    #delivered = new Set<string>();
    #forStep = new Patience(EXPECT_STEP_MS);
    #forCalls = new Patience(EXPECT_CALLS_MS);
    #forActivity = new Patience(ACTIVITY_MS);
    #activity?: Activity;
    #watch?: AbortController;
    #lastSeen = 0;
    #loop?: Promise<void>;
    #isDue = false;
    #timer?: ReturnType<typeof setTimeout>;

    constructor(private readonly job: LeasedJob<unknown>) {
        this.journal = new Journal(job.raw, { name: job.resource, attempt: job.attempt });
        this.signals = new Signals(this.journal);
        onAbort(job.signal, () => this.wake());
    }

    get hasWaits(): boolean {
        return [...this.#turns].some((turn) => turn.isWait) || this.#begins.length > 0;
    }

    /** Reads what earlier deliveries have stored, once. */
    load(): Promise<void> {
        const fail = (error: unknown) => Promise.reject(this.job.abort(error));
        const load = async () => {
            if (this.job.mayHaveSteps) await this.job.call(() => this.journal.load()).catch(fail);
            this.#expected = this.journal.expected();
        };
        return (this.#loaded ??= load());
    }

    /** Returns the promise of a call for the handler, and lets the call see whether that promise is abandoned. */
    track<T>(call: (isAbandoned: () => boolean) => Promise<T>): Tracked<T> {
        const tracked: Tracked<T> = new Tracked(
            call(() => tracked.isAbandoned),
            () => this.wake(),
        );
        return tracked;
    }

    /** Begins a wait that `signals` knows. It runs as a write of `begin`. */
    async beginSignalWait(name: string): Promise<void> {
        const asked = new Set([...this.#turns].flatMap((turn) => turn.names));
        const isReplaying = this.#expected.some((step) => !this.#delivered.has(step) && !asked.has(step));
        if (!isReplaying && !this.job.isOver) await this.signals.withdrawRivals(name);
        await this.signals.begin(name);
    }

    /** Makes a write that must come before further results and steps. */
    begin(write: () => Promise<void>): Promise<void> {
        return this.#enqueue(this.#begins, write);
    }

    store(write: () => Promise<void>): Promise<void> {
        return this.#enqueue(this.#stores, write);
    }

    /** Returns when a new step may start. */
    start(): Promise<void> {
        this.wake();
        return new Promise((resolve, reject) => this.#starts.push({ resolve, reject }));
    }

    /** Returns when it is the turn of a stored step. */
    step(name: string, prepare?: () => Promise<void>): Promise<void> {
        return this.#turn({ names: [name], isWait: false, prepare });
    }

    /** Returns when the waits have ended, and it is the turn of the last one. */
    waits(names: readonly string[], isAbandoned: () => boolean): Promise<void> {
        this.#stopActivity();
        return this.#turn({ names, isWait: true, isAbandoned });
    }

    /** Makes the loop look for its next action. */
    wake(): void {
        this.#isDue = true;
        this.#loop ??= inScope(undefined, () => this.#run());
    }

    /** Finishes the writes, after the job's `isOver` was set. */
    async stop(): Promise<void> {
        this.wake();
        await this.#loop;
        this.#watch?.abort();
        this.#stopActivity();
    }

    #turn(turn: Omit<Turn, keyof Waiter>): Promise<void> {
        this.wake();
        return new Promise((resolve, reject) => this.#turns.add({ ...turn, resolve, reject }));
    }

    #enqueue(queue: Fifo<Action>, write: () => Promise<void>): Promise<void> {
        this.wake();
        return new Promise((resolve, reject) => queue.push(() => write().then(resolve, reject)));
    }

    async #run(): Promise<void> {
        while (this.#isDue) {
            await drainMicrotasks();
            clearTimeout(this.#timer);
            this.#isDue = false;
            const action = this.#next();
            if (!action) continue;
            this.#isDue = true;
            try {
                await action();
            } catch (error) {
                this.job.abort(error);
            }
        }
        this.#loop = undefined;
    }

    #next(): Action | undefined {
        if (this.job.signal.aborted) this.#abandon();
        if (this.#begins.length > 0) return this.#begins.shift();
        if (this.job.isEnded || this.job.signal.aborted) return this.#stores.shift();

        const { journal } = this;
        journal.noteLast(this.#lastSeen);
        const stale = new Set<string>();
        /** The waits that have no result yet: open or withdrawn. */
        const open = new Set<string>();
        let first: { turn: Turn; number: number } | undefined;
        for (const turn of this.#turns) {
            if (turn.isAbandoned?.()) continue;
            const unended = turn.names.filter((name) => journal.isOpen(name) || journal.isWithdrawn(name));
            const last = unended.findLast((name) => journal.isSurelyOpen(name) || journal.isWithdrawn(name));
            if (last !== undefined) open.add(last);
            else for (const name of unended) stale.add(name);
            if (unended.length > 0) continue;
            const number = Math.max(0, ...turn.names.map((name) => journal.get(name)?.number ?? 0));
            if (!first || number < first.number) first = { turn, number };
        }
        if (stale.size > 0) return () => journal.refresh([...stale]);
        if (!first && this.#starts.length === 0) return this.#stores.shift() ?? this.#parkOrWatch([...open]);
        if (this.#mustHold(first?.number ?? Infinity)) return this.#stores.shift();
        if (first) return () => this.#deliver(first.turn, first.number, open.size > 0);
        return () => this.#starts.splice(0).forEach((start) => start.resolve());
    }

    /** Fails the steps. An open wait throws nothing, so the worker stops waiting for its handler. */
    #abandon(): void {
        const { reason } = this.job.signal;
        for (const start of this.#starts.splice(0)) start.reject(reason);
        for (const turn of this.#turns) {
            if (turn.isWait) this.job.interrupt(reason);
            else turn.reject(reason);
        }
        this.#turns.clear();
    }

    /** True while the handler may be on its way to a result with a lower number. */
    #mustHold(number: number): boolean {
        while (this.#delivered.has(this.#expected.at(-1) ?? "")) this.#expected.pop();
        const isEarly = number > (this.journal.get(this.#expected.at(-1) ?? "")?.number ?? Infinity);
        const callsMs = this.#forCalls.left(this.job.awaitedCalls > 0);
        const ms = Math.max(callsMs, this.#forStep.left(isEarly && callsMs === 0));
        if (ms > 0) this.#wakeAfter(ms);
        return ms > 0;
    }

    async #deliver(turn: Turn, number: number, leavesWaits: boolean): Promise<void> {
        if (number > (this.journal.parkedAfter ?? 0)) this.job.output.unmute();
        await turn.prepare?.();
        this.#turns.delete(turn);
        for (const name of turn.names) {
            this.#delivered.add(name);
            this.signals.pending.delete(name);
        }
        if (leavesWaits) this.#activity ??= new Activity(this.job);
        else this.#stopActivity();
        turn.resolve();
    }

    #parkOrWatch(open: string[]): Action | undefined {
        if (open.length === 0 || this.job.isOver) return undefined;
        const isWorking = this.job.output.running.size > 0 || this.job.calls > 0;
        const isBusy = !isWorking && this.#activity?.isBusy === true;
        const mayGoOn = this.#forActivity.left(isBusy) > 0;
        const mayPark = !isWorking && !mayGoOn;
        const isInStep = this.job.output.running.size > 0;
        // A handler that is busy outside steps may still be replaying.
        const wait = mayPark || isInStep ? open.find((name) => this.signals.needsRepair(name)) : undefined;
        if (wait !== undefined) return this.#mustHold(Infinity) ? undefined : () => this.signals.repair(wait);
        if (mayPark) return () => this.#park(open, isBusy);
        if (mayGoOn) this.#wakeAfter(ACTIVITY_CHECK_MS);
        if (!this.#watch && (isBusy || isInStep)) this.#startWatch();
        return undefined;
    }

    #park(open: string[], isBusy: boolean): Promise<void> {
        if (isBusy)
            console.warn(
                `the job ${this.job.id} parks although its handler has awaited something else for ${ACTIVITY_MS} ms: ` +
                    "move that work into a step",
            );
        return this.job.park(() => this.journal.park(open));
    }

    /** Lets a wait win its race against a long step. Without the watch, the step's number reveals the wait's end. */
    #startWatch(): void {
        this.#watch = new AbortController();
        this.job.watch(this.#watch.signal, ({ lastStep }) => {
            this.#lastSeen = lastStep;
            this.wake();
        });
    }

    #wakeAfter(ms: number): void {
        this.#timer = setTimeout(() => this.wake(), ms);
    }

    #stopActivity(): void {
        this.#activity?.stop();
        this.#activity = undefined;
    }
}

/** Returns after the handler has reacted to all settled promises. */
export function drainMicrotasks(): Promise<void> {
    const { setImmediate } = globalThis as { setImmediate?: (work: () => void) => unknown };
    return new Promise((resolve) => (setImmediate ?? setTimeout)(resolve));
}
