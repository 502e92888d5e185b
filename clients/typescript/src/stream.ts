// One stream of a room: text, bytes or JSON values that readers follow while they are written.

import { Closed, JobCancelled, StreamFailed } from "./errors.js";
import { type Stream as ApiStream, type StreamPiece, StreamState } from "./generated/api.js";
import { OtherRoom } from "./generated/errors.js";
import { fromJson } from "./json.js";
import type { Job, LeasedJob } from "./queue/job.js";
import { present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { StreamWriter, WRITER_FAILED, streamData } from "./stream/writer.js";
import { concat, date, duration } from "./values.js";
import type { Abortable } from "./waiting.js";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export type StreamStatus = "open" | "complete" | "failed" | "cancelled";

export interface StreamWriteOptions {
    /** Fences the writer. The stream then ends with the job, and not with the function. */
    job?: Job<unknown>;
    /** Makes a job continue the data of its earlier attempts, in place of starting anew. */
    resume?: boolean;
    /** Time after the last change at which the stream is deleted. */
    ttlMs?: number;
}

export interface FollowOptions extends Abortable {
    offset?: bigint;
    /** The id of a submitted job. A missing stream is awaited until that job ends. */
    job?: string;
    /** Awaits a missing stream without any limit. */
    wait?: boolean;
}

/** Data of a stream, which ends with a whole character or value. */
export class Piece<T = unknown> {
    readonly data: Uint8Array;
    /** The offset from which to go on. */
    readonly offset: bigint;
    /** True if the stream has started anew: discard the earlier pieces. */
    readonly restarted: boolean;
    /** The attempt of the job that wrote last, or 0. */
    readonly attempt: number;
    readonly contentType: string;
    readonly state: StreamStatus;
    readonly error: string;

    /** @internal */
    constructor(piece: StreamPiece) {
        this.data = piece.data;
        this.offset = piece.nextOffset;
        this.restarted = piece.restarted;
        this.attempt = piece.attempt;
        this.contentType = piece.contentType;
        this.state = StreamState[piece.state].toLowerCase() as StreamStatus;
        this.error = piece.error;
    }

    get text(): string {
        return decoder.decode(this.data);
    }

    get values(): T[] {
        return this.text
            .split("\n")
            .slice(0, -1)
            .map((line) => fromJson(line) as T);
    }
}

export class Stream<T = unknown> {
    readonly path: string;
    #ctx: RoomContext;
    #name: string;
    #contentType: string;

    /** @internal */
    constructor(ctx: RoomContext, path: string, contentType: string) {
        this.path = path;
        this.#ctx = ctx;
        this.#name = `${ctx.parent}/streams/${path}`;
        this.#contentType = contentType;
    }

    /** Gives `produce` a writer. Without a job, returning completes the stream, and throwing makes it fail. */
    async write<R>(
        produce: (out: StreamWriter) => R | Promise<R>,
        { job, resume, ttlMs }: StreamWriteOptions = {},
    ): Promise<R> {
        const { raw, session } = this.#ctx;
        const [contentType, ttl] = [this.#contentType, duration(ttlMs)];
        if (job) {
            const { roomUid, output } = job as LeasedJob<unknown>;
            if (roomUid !== session.roomUid) throw new OtherRoom("a job fences only the streams of its own room");
            return output.write(this.path, { contentType, restart: !resume, ttl }, produce);
        }
        const common = { name: this.#name, contentType };
        const send = (data: Uint8Array, ifEndOffset: bigint) => raw.appendToStream({ ...common, data, ifEndOffset });
        const out = new StreamWriter(await raw.appendToStream({ ...common, ttl }), contentType, send);
        try {
            const result = await produce(out);
            await out.finish();
            await this.close();
            return result;
        } catch (error) {
            await out.finish().catch(() => {});
            await this.close({ error: WRITER_FAILED }).catch(() => {});
            throw error;
        }
    }

    /** Appends up to 256 KiB, and returns the new end's offset. */
    async append(value: T, { ttlMs }: { ttlMs?: number } = {}): Promise<bigint> {
        const contentType = this.#contentType;
        const request = { name: this.#name, data: streamData(value, contentType), contentType, ttl: duration(ttlMs) };
        return (await this.#ctx.session.request("appendToStream", request)).endOffset;
    }

    async close({ error }: { error?: string } = {}): Promise<void> {
        await this.#ctx.session.request("closeStream", { name: this.#name, error });
    }

    /** Yields pieces until the stream is complete. Throws `StreamFailed` or `JobCancelled` after the last one. */
    async *follow({ signal, ...from }: FollowOptions = {}): AsyncGenerator<Piece<T>, void> {
        const { raw, session } = this.#ctx;
        const open = (signal: AbortSignal) => raw.followStream({ name: this.#name, ...from }, { signal });
        for await (const { body } of session.whileOpen(open, signal)) {
            for (const { kind } of body.case === "eventBatch" ? body.value.events : []) {
                if (kind.case !== "streamPiece") continue;
                const piece = new Piece<T>(kind.value);
                yield piece;
                if (piece.state === "complete") return;
                if (piece.state === "cancelled")
                    throw new JobCancelled(`the job that writes ${this.path} was cancelled`);
                if (piece.state === "failed")
                    throw new StreamFailed(`the stream ${this.path} is incomplete: ${piece.error}`);
            }
        }
        throw new Closed(`${this.#ctx.parent} was closed before the end of ${this.path}`);
    }

    /** Returns all that the stream has now, whether or not it has ended. */
    async read(options?: Abortable): Promise<Piece<T>> {
        const parts = [];
        for (let offset = 0n, first: ApiStream | undefined; ;) {
            const page = await this.#ctx.raw.readStream({ name: this.#name, offset }, options);
            const piece = present(page.piece);
            first ??= present(page.stream);
            if (piece.restarted || +date(page.stream?.createTime) !== +date(first.createTime))
                return this.read(options);
            parts.push(piece.data);
            offset = piece.nextOffset;
            if (piece.data.length === 0 || offset >= first.endOffset)
                return new Piece({ ...piece, data: concat(parts) });
        }
    }

    async describe(): Promise<ApiStream> {
        return present((await this.#ctx.raw.readStream({ name: this.#name })).stream);
    }

    async delete(): Promise<void> {
        await this.#ctx.raw.deleteStream({ name: this.#name });
    }
}
