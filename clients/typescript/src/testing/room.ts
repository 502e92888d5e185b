// A room in memory, on which the library's own workers run.

import { clone, create, equals } from "@bufbuild/protobuf";
import { durationFromMs, timestampFromMs } from "@bufbuild/protobuf/wkt";

import {
    type CommitWrite,
    EventSchema,
    type Job,
    JobSchema,
    JobState,
    WatchJobResponseSchema,
} from "../generated/api.js";
import { methods } from "../generated/methods.js";
import { trackScopes } from "../queue/node.js";
import { drainMicrotasks } from "../queue/replay.js";
import type { Raw } from "../raw.js";
import { Room } from "../room.js";
import type { Session, Subscriber } from "../session.js";
import { requireInteger } from "../values.js";
import type { Abortable } from "../waiting.js";
import { Calls, unsupported } from "./calls.js";
import { type MemoryJob, lastPart } from "./jobs.js";

const LEASE_MS = 30_000;

/** Tests handlers without a cluster. Its time moves only through `advance` and `jump`. */
export class TestRoom {
    /** Has queues, jobs, streams and single entries of state. Other calls throw an error. */
    readonly room: Room;
    #calls = new Calls();
    #consumers = new Set<Subscriber>();
    /** Number of changes so far. */
    #revision = 0;

    constructor() {
        trackScopes();
        const request = async (name: string, value: object) => {
            const response = this.#calls.answer(name, value);
            if (!/^(get|list|read)/.test(name)) this.#changed();
            return response;
        };
        const session: Partial<Session> = {
            room: "rooms/test",
            roomUid: "test",
            status: "connected",
            observers: new Set(),
            request: request as Session["request"],
            subscribe: (subscriber) => this.#consume(subscriber),
            whileOpen: async function* (open, signal = new AbortController().signal) {
                yield* open(signal);
            },
            close: async () => {},
        };
        const raw = Object.entries(methods).map(([name, { methodKind }]) => [
            name,
            (value: { name: string }, options?: Abortable) => {
                if (methodKind === "unary") return request(name, value);
                if (name === "watchJob") return this.#watch(value.name, options);
                throw unsupported(`the call ${name}`);
            },
        ]);
        this.room = new Room("test", session as Session, Object.fromEntries(raw) as Raw);
    }

    /** The writes of all commits so far. Those to messages, files and documents have no other effect. */
    get writes(): readonly CommitWrite["kind"][] {
        return this.#calls.writes;
    }

    /** Waits until no job runs: each has ended, is parked or delayed, or has no worker. */
    async settle(): Promise<void> {
        const { all, changed } = this.#calls.jobs;
        for (let seen; seen !== this.#revision; await drainMicrotasks()) {
            await changed.until(() => ![...all.values()].some((job) => job.record.state === JobState.RUNNING));
            seen = this.#revision;
        }
    }

    /** Moves the time through each sleep, timeout and delay on its way, and lets the jobs settle at each. */
    async advance(ms: number): Promise<void> {
        const { jobs } = this.#calls;
        const end = jobs.now + requireInteger("ms", ms, 0);
        await this.settle();
        while (jobs.now < end) {
            this.jump(Math.min(jobs.nextMs, end) - jobs.now);
            await this.settle();
        }
    }

    /** Moves the time at once, even while a step runs. */
    jump(ms: number): void {
        const { jobs } = this.#calls;
        const end = jobs.now + requireInteger("ms", ms, 0);
        while (jobs.now < end) jobs.moveTo(Math.min(jobs.nextMs, end));
        this.#changed();
    }

    #consume(subscriber: Subscriber): () => void {
        if (!subscriber.request(0n).resource?.includes("/queues/")) throw unsupported("watches");
        this.#consumers.add(subscriber);
        this.#changed();
        return () => void this.#consumers.delete(subscriber);
    }

    #changed(): void {
        const { all, now, changed } = this.#calls.jobs;
        this.#revision++;
        for (const subscriber of this.#consumers) {
            const { resource = "", consumer = "", window = 1 } = subscriber.request(0n);
            const jobs = [...all.values()].filter(({ queue }) => queue === lastPart(resource));
            const held = jobs.filter((job) => job.record.state === JobState.RUNNING && job.consumer === consumer);
            const ready = jobs.filter((job) => job.record.state === JobState.WAITING && job.readyMs <= now);
            const events = ready.slice(0, window - held.length).map((job) => deliver(job, consumer));
            if (events.length > 0) queueMicrotask(() => subscriber.events(events));
        }
        changed.notify();
    }

    async *#watch(name: string, { signal }: Abortable = {}) {
        const job = this.#calls.jobs.find(name);
        for (let shown: Job | undefined; ;) {
            const [seen, hasEnded] = [this.#revision, job.hasEnded];
            const value = clone(JobSchema, job.record);
            const events = [{ kind: { case: "job" as const, value } }];
            if (!shown || !equals(JobSchema, shown, value))
                yield create(WatchJobResponseSchema, { body: { case: "eventBatch", value: { events } } });
            shown = value;
            if (hasEnded) return;
            await this.#calls.jobs.changed.until(() => this.#revision !== seen, signal);
        }
    }
}

function deliver(job: MemoryJob, consumer: string) {
    const { record, item, content, uncountedAttempts } = job;
    const { body, contentType, headers } = content;
    job.consumer = consumer;
    record.state = JobState.RUNNING;
    const delivery = {
        id: { item, attempt: ++record.attempt },
        ...{ body, contentType, headers, uncountedAttempts },
        sender: "test",
        sendTime: timestampFromMs(job.sendMs),
        leaseRemaining: durationFromMs(LEASE_MS),
        keepsResult: Boolean(content.keepResult || record.parent),
    };
    return create(EventSchema, { kind: { case: "delivery", value: delivery } });
}
