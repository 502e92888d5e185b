// Reads the end of a stream as it grows, and finds the streams of a job.

import { pages } from "conclave-client";
import type { Stream, StreamPiece } from "conclave-client/api";
import { useMemo } from "react";

import { type Read, can, raw, toMs, useRead, useRoom } from "../../data";

export interface StreamEnd {
    stream: Stream;
    data: Uint8Array;
    /** True if the stream has more data before `data`. */
    isCut: boolean;
}

const MAX_SHOWN_BYTES = 256 << 10;
/** No index leads from a job to its streams, so their search ends after this many pages. */
const MAX_SEARCHED_PAGES = 5;

export function useStreamEnd(name: string): Read<StreamEnd> {
    const reader = useMemo(() => new EndReader(name), [name]);
    return useRead(["streamEnd", name], (signal) => reader.read(signal), { everyMs: 1000 });
}

/** Returns the paths of a job's streams. `version` changes with the job. */
export function useStreamsOf(job: string, version: unknown): string[] {
    const { parent } = useRoom();
    const search = async (signal: AbortSignal) => {
        const paths = [];
        let pageCount = 0;
        for await (const { streams } of pages(raw.listStreams, { parent, pageSize: 1000 }, { signal })) {
            paths.push(...streams.filter(({ writer }) => writer?.job === job).map(({ path }) => path));
            if (++pageCount === MAX_SEARCHED_PAGES) break;
        }
        return paths;
    };
    const options = { everyMs: 5000, keep: true, enabled: can("streams.read") };
    return useRead(["streamsOf", parent, job, version], search, options).data ?? [];
}

/** Each read fetches only what has been appended since the last one. */
class EndReader {
    #kept?: StreamEnd & { offset: bigint };

    constructor(private readonly name: string) {}

    async read(signal: AbortSignal): Promise<StreamEnd> {
        const readAt = async (offset = 0n) =>
            (await raw.readStream({ name: this.name, offset }, { signal })) as { stream: Stream; piece: StreamPiece };
        const before = this.#kept;
        // A stream that was deleted and written again may end before the offset.
        const first = await readAt(before?.offset).catch((error: unknown) => {
            if (!before || signal.aborted) throw error;
            return undefined;
        });
        const isSame =
            first &&
            before &&
            !first.piece.restarted &&
            toMs(first.stream.createTime) === toMs(before.stream.createTime);
        let { stream, piece } = first && (isSame || !before) ? first : await readAt();
        let parts = isSame ? [before.data] : [];
        let isCut = Boolean(isSame && before.isCut);
        const end = stream.endOffset;
        if (end - piece.nextOffset > MAX_SHOWN_BYTES) {
            ({ stream, piece } = await readAt(end - BigInt(MAX_SHOWN_BYTES)));
            [parts, isCut] = [[], true];
        }
        parts.push(piece.data);
        while (piece.nextOffset < end && piece.data.length > 0) {
            ({ stream, piece } = await readAt(piece.nextOffset));
            if (piece.restarted) [parts, isCut] = [[], false];
            parts.push(piece.data);
        }
        const all = new Uint8Array(await new Blob(parts as BlobPart[]).arrayBuffer());
        isCut ||= all.length > MAX_SHOWN_BYTES;
        const data = isCut ? fromWholeCharacter(all.subarray(-MAX_SHOWN_BYTES)) : all;
        this.#kept = { stream, data, isCut, offset: piece.nextOffset };
        return this.#kept;
    }
}

function fromWholeCharacter(bytes: Uint8Array): Uint8Array {
    return bytes.subarray(
        Math.max(
            0,
            bytes.subarray(0, 4).findIndex((byte) => byte >> 6 !== 0b10),
        ),
    );
}
