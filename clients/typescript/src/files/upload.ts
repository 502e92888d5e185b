// Uploads content of any size in parts, with memory for a few of them.

import { FieldInvalid } from "../generated/errors.js";
import { type Raw, present } from "../raw.js";
import { type Labels, utf8 } from "../values.js";
import type { Abortable } from "../waiting.js";
import { crc32c } from "./crc32c.js";

const PARTS_IN_FLIGHT = 4;

export type FileContent = string | Uint8Array | Blob | ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>;

export interface FileOptions extends Abortable {
    /** Default: a Blob's type, or `text/plain` for a string. */
    contentType?: string;
    metadata?: Labels;
    /** Throws `ConditionFailed` unless the file has this etag. */
    ifEtag?: string;
    /** Throws `ConditionFailed` if the file exists. */
    ifAbsent?: boolean;
    /** Called with the number of bytes that are stored. */
    onProgress?: (bytes: number) => void;
}

/** Content that is uploaded but not yet visible. It is removed after an hour. */
export interface StagedFile {
    name: string;
    upload: string;
    sizeBytes: bigint;
    crc32c: number;
}

export function fileCondition({ ifEtag, ifAbsent }: FileOptions) {
    if (ifEtag === undefined) return ifAbsent ? { kind: { case: "absent" as const, value: true } } : undefined;
    if (ifAbsent) throw new FieldInvalid("give only one of `ifAbsent` and `ifEtag`");
    return { kind: { case: "etag" as const, value: ifEtag } };
}

function isContent(content: unknown): boolean {
    if (typeof content !== "object" || content === null) return typeof content === "string";
    if (content instanceof Blob || content instanceof ReadableStream) return true;
    return Symbol.iterator in content || Symbol.asyncIterator in content;
}

export function fileFields(content: FileContent, options: FileOptions) {
    if (!isContent(content))
        throw new FieldInvalid("content must be a string, Uint8Array, Blob or stream: use JSON.stringify for objects");
    const ownType =
        typeof content === "string" ? "text/plain; charset=utf-8" : content instanceof Blob ? content.type : "";
    return {
        contentType: options.contentType ?? ownType,
        metadata: options.metadata,
        condition: fileCondition(options),
    };
}

export async function stage(raw: Raw, name: string, content: FileContent, options: FileOptions): Promise<StagedFile> {
    const source = typeof content === "string" ? utf8(content) : content;
    const size = source instanceof Uint8Array ? source.length : source instanceof Blob ? source.size : undefined;
    const request = { name, sizeBytes: size === undefined ? undefined : BigInt(size), ...fileFields(content, options) };
    const { id: upload, partBytes } = present((await raw.createUpload(request, options)).upload);
    const staged = { name, upload, sizeBytes: 0n, crc32c: 0 };
    const inFlight: Promise<number>[] = [];
    const waitForOldest = async () => {
        const storedBytes = await present(inFlight.shift());
        options.onProgress?.(storedBytes);
    };
    try {
        for await (const data of parts(chunks(source), partBytes)) {
            const offset = staged.sizeBytes;
            const stored = raw
                .uploadPart({ name, upload, offset, data }, options)
                .then(() => Number(offset) + data.length);
            // A part's failure is thrown in its turn.
            stored.catch(() => {});
            staged.sizeBytes += BigInt(data.length);
            staged.crc32c = crc32c(data, staged.crc32c);
            if (inFlight.push(stored) === PARTS_IN_FLIGHT) await waitForOldest();
        }
        while (inFlight.length > 0) await waitForOldest();
        return staged;
    } catch (error) {
        await discard(raw, staged);
        throw error;
    }
}

/** Tries briefly to remove an upload, which otherwise expires. */
export async function discard(raw: Raw, { name, upload }: StagedFile): Promise<void> {
    await raw.deleteUpload({ name, upload }, { signal: AbortSignal.timeout(5000) }).catch(() => {});
}

async function* chunks(source: Exclude<FileContent, string>): AsyncGenerator<Uint8Array, void> {
    if (source instanceof Uint8Array) return void (yield source);
    const stream = source instanceof Blob ? source.stream() : source;
    if (!(stream instanceof ReadableStream)) return void (yield* stream);
    // Safari cannot iterate over a stream.
    const reader = stream.getReader();
    try {
        for (let read; !(read = await reader.read()).done;) yield read.value;
    } finally {
        await reader.cancel();
    }
}

async function* parts(source: AsyncIterable<Uint8Array>, partBytes: number): AsyncGenerator<Uint8Array, void> {
    let part = new Uint8Array(partBytes);
    let filled = 0;
    for await (const chunk of source) {
        if (!(chunk instanceof Uint8Array))
            throw new FieldInvalid("a file's stream must yield bytes: give it no encoding");
        for (let at = 0; at < chunk.length;) {
            const piece = chunk.subarray(at, at + partBytes - filled);
            part.set(piece, filled);
            at += piece.length;
            filled += piece.length;
            if (filled === partBytes) {
                yield part;
                part = new Uint8Array(partBytes);
                filled = 0;
            }
        }
    }
    if (filled > 0) yield part.subarray(0, filled);
}
