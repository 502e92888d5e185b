// Answers the calls that handlers and their senders make, from memory.

import {
    type DescMethod,
    type MessageInitShape,
    type MessageShape,
    create,
    fromBinary,
    toBinary,
} from "@bufbuild/protobuf";

import { ConclaveError } from "../errors.js";
import {
    type CommitWrite,
    type DeliveryId,
    JobState,
    AckDeliveriesResponse_Result as Result,
} from "../generated/api.js";
import { ConditionFailed, EntryNotFound } from "../generated/errors.js";
import { type Methods, methods } from "../generated/methods.js";
import { present } from "../raw.js";
import { decode, utf8 } from "../values.js";
import { type MemoryJob, MemoryJobs, lastPart, msOf } from "./jobs.js";
import { MemoryStreams } from "./streams.js";

type Answers = {
    [Name in keyof Methods]?: (
        request: MessageShape<Methods[Name]["input"]>,
    ) => MessageInitShape<Methods[Name]["output"]> | void;
};

export class Calls {
    readonly jobs: MemoryJobs = new MemoryJobs((job) => this.#streams.end(job));
    readonly writes: CommitWrite["kind"][] = [];
    #streams = new MemoryStreams(this.jobs);
    #entries = new Map<string, { key: string; value: Uint8Array; headers: Record<string, string> }>();

    /** Takes and returns copies, as over a network. */
    answer(name: string, request: object): unknown {
        const method = (methods as Record<string, DescMethod>)[name];
        const answer = (this.#answers as Record<string, ((request: unknown) => object | void) | undefined>)[name];
        if (!method || !answer) throw unsupported(`the call ${name}`);
        const copy = (schema: DescMethod["input"], value: object) =>
            fromBinary(schema, toBinary(schema, create(schema, value as never)));
        return copy(method.output, answer(copy(method.input, request)) ?? {});
    }

    #answers: Answers = {
        createQueue: ({ name, settings }) => {
            const queue = this.jobs.queue(lastPart(name));
            queue.maxAttempts = settings?.maxAttempts ?? queue.maxAttempts;
            if (settings?.maxBackoff) queue.maxBackoffMs = msOf(settings.maxBackoff);
            return { queue: { name, settings } };
        },
        sendItems: ({ parent, items }) => ({
            firstItem: items.map((item) => this.jobs.send(lastPart(parent), item))[0]?.item,
        }),
        // A stopped worker looks for deliveries that were on their way. Here, none ever is.
        listItems: () => {},
        extendLeases: (request) => this.#settle(request, () => {}),
        ackDeliveries: (request) => this.#settle(request, (job) => this.jobs.end(job, JobState.COMPLETE)),
        nackDeliveries: (request) => void this.#settle(request, (job) => this.jobs.nack(job, request)),

        getJob: ({ name }) => ({ job: this.jobs.find(name).record }),
        cancelJob: ({ name }) => {
            const job = this.jobs.find(name);
            if (job.hasEnded) return {};
            this.jobs.end(job, JobState.CANCELLED);
            return { cancelled: true };
        },
        updateJob: (request) => ({ stepNumber: this.jobs.update(request) }),
        getJobStep: ({ name, step }) => ({ step: this.jobs.find(name).steps.get(step) }),
        listJobSteps: ({ parent }) => {
            const { steps, record, parkedAfterStep } = this.jobs.find(parent);
            return { steps: [...steps.values()], lastStep: record.lastStep, parkedAfterStep };
        },
        listJobWaits: () => ({
            waits: [...this.jobs.all].flatMap(([job, { openWaits }]) => openWaits.map((wait) => ({ ...wait, job }))),
        }),
        beginJobWait: (request) => ({ stepNumber: this.jobs.beginWait(request) }),
        spawnJob: (request) => ({ child: this.jobs.spawn(request, present(request.item)) }),
        signalJob: (request) => this.jobs.signal(request),
        parkJob: (request) => {
            const parked = this.jobs.park(request);
            if (parked) this.#streams.park(this.jobs.find(request.name));
            return { parked };
        },

        appendToStream: (request) => this.#streams.append(request),
        closeStream: (request) => this.#streams.close(request),
        readStream: ({ name }) => this.#streams.read(name),

        getEntry: ({ name }) => {
            const entry = this.#entries.get(keyOf({ name }));
            if (!entry) throw new EntryNotFound(`${name} does not exist`);
            return { entry };
        },
        putEntry: (request) => void this.#entries.set(keyOf(request), { ...request, key: keyOf(request) }),
        deleteEntry: (request) => void this.#entries.delete(keyOf(request)),
        addToEntry: (request) => {
            const key = keyOf(request);
            const old = this.#entries.get(key);
            const sum = BigInt(old ? (decode(old.value) as number) : 0) + request.delta;
            this.#entries.set(key, { key, value: utf8(String(sum)), headers: {} });
            return { sum };
        },

        commit: ({ conditions, writes }) => {
            if (conditions.length > 0) throw unsupported("a condition");
            const kinds = writes.map(({ kind }) => kind);
            for (const write of kinds) this.#check(write);
            for (const write of kinds) {
                if (write.case && write.case in this.#answers) this.answer(write.case, write.value);
                if (write.case !== "updateJob" && write.case !== "ackDeliveries") this.writes.push(write);
            }
        },
    };

    /** Refuses a commit before it has any effect. */
    #check(write: CommitWrite["kind"]): void {
        if (write.case === "putEntry" || write.case === "addToEntry" || write.case === "deleteEntry")
            keyOf(write.value);
        if (write.case === "updateJob") this.jobs.check(write.value);
        if (write.case === "ackDeliveries" && this.#settle(write.value, () => {}).results.includes(Result.STALE))
            throw new ConditionFailed("the delivery has ended");
    }

    #settle({ parent, deliveries }: { parent: string; deliveries: DeliveryId[] }, settle: (job: MemoryJob) => void) {
        const results = deliveries.map(({ item, attempt }) => {
            const job = this.jobs.find(`${lastPart(parent)}-${item}`);
            if (!job.isHeldBy(attempt)) return Result.STALE;
            settle(job);
            return Result.ACKED;
        });
        return { results };
    }
}

export function unsupported(what: string): ConclaveError {
    return new ConclaveError(`a TestRoom does not support ${what}: use \`startCluster\``, { code: "UNIMPLEMENTED" });
}

function keyOf({ name, condition }: { name: string; condition?: object }): string {
    if (condition) throw unsupported("a condition");
    return name.replace(/^(rooms\/[^/]+\/)?state\//, "");
}
