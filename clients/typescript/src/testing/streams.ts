// The cluster's rules for streams, in memory.

import { type AppendToStreamRequest, type CloseStreamRequest, JobState, StreamState } from "../generated/api.js";
import { StreamClosed, StreamNotFound } from "../generated/errors.js";
import { concat } from "../values.js";
import type { MemoryJob, MemoryJobs } from "./jobs.js";

interface MemoryStream {
    parts: Uint8Array[];
    endOffset: bigint;
    contentType: string;
    state: StreamState;
    error: string;
    job?: MemoryJob;
    /** The attempt that wrote last. */
    attempt: number;
}

export class MemoryStreams {
    #all = new Map<string, MemoryStream>();

    constructor(private readonly jobs: MemoryJobs) {}

    append({ name, data, contentType, writer, restart }: AppendToStreamRequest): { endOffset: bigint } {
        const job = writer && this.jobs.held({ name: writer.job, attempt: writer.attempt });
        const attempt = writer?.attempt ?? 0;
        const empty = { parts: [], endOffset: 0n, contentType, state: StreamState.OPEN, error: "", job, attempt };
        const found = this.#all.get(pathOf(name));
        if (found && (found.state !== StreamState.OPEN || found.job !== job))
            throw new StreamClosed(`${name} has ended, or belongs to another writer`);
        const stream: MemoryStream = found && (!restart || isKept(found)) ? found : empty;
        stream.parts.push(data);
        stream.endOffset += BigInt(data.length);
        stream.attempt = attempt;
        this.#all.set(pathOf(name), stream);
        return { endOffset: stream.endOffset };
    }

    close({ name, error }: CloseStreamRequest): void {
        Object.assign(this.#find(name), { state: error ? StreamState.FAILED : StreamState.COMPLETE, error });
    }

    read(name: string) {
        const { parts, endOffset, contentType, state, error, attempt } = this.#find(name);
        return {
            stream: { path: pathOf(name), endOffset, contentType, state, error },
            piece: { data: concat(parts), nextOffset: endOffset, contentType, state, error, attempt },
        };
    }

    /** Lets the open streams of a job that parks count for its next attempt. */
    park(job: MemoryJob): void {
        for (const stream of this.#of(job)) if (isKept(stream)) stream.attempt = job.record.attempt;
    }

    end(job: MemoryJob): void {
        const { state, attempt, error } = job.record;
        for (const stream of this.#of(job)) {
            const isWhole = state === JobState.COMPLETE && (stream.attempt === attempt || isKept(stream));
            if (isWhole) stream.state = StreamState.COMPLETE;
            else if (state === JobState.CANCELLED) stream.state = StreamState.CANCELLED;
            else Object.assign(stream, { state: StreamState.FAILED, error });
        }
    }

    #of(job: MemoryJob): MemoryStream[] {
        return [...this.#all.values()].filter((stream) => stream.job === job && stream.state === StreamState.OPEN);
    }

    #find(name: string): MemoryStream {
        const stream = this.#all.get(pathOf(name));
        if (!stream) throw new StreamNotFound(`${name} does not exist`);
        return stream;
    }
}

/** True if the job has woken, and has not written the stream since it parked. */
function isKept({ job, attempt }: MemoryStream): boolean {
    return job?.wokenAttempt === attempt + 1 && job.record.attempt === job.wokenAttempt;
}

function pathOf(name: string): string {
    return name.replace(/^(rooms\/[^/]+\/)?streams\//, "");
}
