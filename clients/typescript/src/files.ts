// A room's files.

import { ConclaveError, HistoryGap, ignoring } from "./errors.js";
import { crc32c } from "./files/crc32c.js";
import {
    type FileContent,
    type FileOptions,
    type StagedFile,
    discard,
    fileCondition,
    fileFields,
    stage,
} from "./files/upload.js";
import { FileChange_Kind as Change, type File, type ReadFileResponse } from "./generated/api.js";
import { FieldInvalid, FileNotFound } from "./generated/errors.js";
import { MAX_PAGE_SIZE, pages, present } from "./raw.js";
import type { RoomContext } from "./room.js";
import { type DeleteOptions, type Deletion, deletionOf } from "./trash.js";
import { duration, requireInteger, utf8 } from "./values.js";
import type { Abortable } from "./waiting.js";

const MAX_PUT_BYTES = 256 << 10;
const MAX_READ_BYTES = 2 << 20;
const MAX_COMMIT_WRITES = 128;

export interface ReadOptions extends Abortable {
    offset?: number;
    length?: number;
}

export interface FileEvent {
    kind: "written" | "moved" | "deleted";
    path: string;
    /** Empty unless the file was moved. */
    newPath: string;
    etag: string;
    participant: string;
    /** The cursor for `watch`. */
    revision: bigint;
}

export class Files {
    #ctx: RoomContext;

    /** @internal */
    constructor(ctx: RoomContext) {
        this.#ctx = ctx;
    }

    /** Creates or replaces a file. Readers see the old content until the new one is complete. */
    async write(path: string, content: FileContent, options: FileOptions = {}): Promise<File> {
        const { raw } = this.#ctx;
        const fields = fileFields(content, options);
        const data = typeof content === "string" ? utf8(content) : content;
        if (data instanceof Uint8Array && data.length <= MAX_PUT_BYTES) {
            const { file } = await raw.putFile({ name: this.#name(path), data, ...fields }, options);
            options.onProgress?.(data.length);
            return present(file);
        }
        const staged = await this.stage(path, data, { ...options, contentType: fields.contentType });
        try {
            return present((await raw.finishUpload(staged, options)).file);
        } catch (error) {
            await discard(raw, staged);
            throw error;
        }
    }

    /** Uploads content that `tx.files.finish` makes visible together with other writes. */
    stage(path: string, content: FileContent, options: FileOptions = {}): Promise<StagedFile> {
        return stage(this.#ctx.raw, this.#name(path), content, options);
    }

    async read(path: string, options: ReadOptions = {}): Promise<Uint8Array<ArrayBuffer>> {
        let content: Uint8Array<ArrayBuffer> | undefined;
        let filled = 0;
        for await (const { piece, bytesLeft } of this.#pieces(path, options)) {
            (content ??= new Uint8Array(piece.length + bytesLeft)).set(piece, filled);
            filled += piece.length;
        }
        return content ?? new Uint8Array();
    }

    async text(path: string, options: Abortable = {}): Promise<string> {
        return new TextDecoder().decode(await this.read(path, options));
    }

    /** Yields one version of a file in pieces. A whole file is checked against its checksum at the end. */
    async *stream(path: string, options: ReadOptions = {}): AsyncGenerator<Uint8Array, void> {
        for await (const { piece } of this.#pieces(path, options)) yield piece;
    }

    async *#pieces(path: string, options: ReadOptions): AsyncGenerator<{ piece: Uint8Array; bytesLeft: number }, void> {
        const start = requireInteger("offset", options.offset ?? 0, 0);
        const end = options.length === undefined ? Infinity : start + requireInteger("length", options.length, 0);
        const request = (offset: number, etag: string) => {
            const length = Math.min(end - offset, MAX_READ_BYTES);
            return this.#ctx.raw.readFile({ name: this.#name(path), offset: BigInt(offset), length, etag }, options);
        };
        for (let offset = start, checksum = 0, next = start < end ? request(start, "") : undefined; next;) {
            const read: ReadFileResponse = await next;
            const file = present(read.file);
            offset += read.data.length;
            const bytesLeft = Math.max(0, Math.min(end, Number(file.sizeBytes)) - offset);
            // The cluster reads the next piece while this one is checked and used. The caller may never ask for it.
            next = bytesLeft > 0 ? request(offset, file.etag) : undefined;
            next?.catch(() => {});
            if (start === 0) checksum = crc32c(read.data, checksum);
            const isLast = offset >= file.sizeBytes;
            if (isLast ? start === 0 && checksum !== file.crc32c : read.data.length === 0) {
                throw new ConclaveError(`the content of ${path} does not match its size and checksum`, {
                    code: "DATA_LOSS",
                });
            }
            yield { piece: read.data, bytesLeft };
        }
    }

    /** Describes a file, or returns `undefined` if it is absent. */
    async stat(path: string): Promise<File | undefined> {
        return (await this.#ctx.raw.getFile({ name: this.#name(path) }).catch(ignoring(FileNotFound)))?.file;
    }

    /** Lists the files under a prefix, at any depth. */
    async *list(prefix = ""): AsyncGenerator<File, void> {
        const request = { parent: this.#ctx.parent, prefix, pageSize: MAX_PAGE_SIZE };
        for await (const page of pages(this.#ctx.raw.listFiles, request)) yield* page.files;
    }

    async move(path: string, newPath: string, { overwrite = false } = {}): Promise<File> {
        return present((await this.#ctx.raw.moveFile({ name: this.#name(path), newPath, overwrite })).file);
    }

    /** Moves a file to the trash, and returns true if it existed. */
    async delete(path: string, options: Pick<FileOptions, "ifEtag"> & DeleteOptions = {}): Promise<boolean> {
        const request = { name: this.#name(path), condition: fileCondition(options), purge: options.purge };
        return (await this.#ctx.raw.deleteFile(request)).deleted;
    }

    /** Moves files to the trash, up to 128 in each commit. */
    async deleteMany(paths: readonly string[], { purge }: DeleteOptions = {}): Promise<Deletion> {
        const results = [];
        for (let start = 0; start < paths.length; start += MAX_COMMIT_WRITES) {
            const batch = paths.slice(start, start + MAX_COMMIT_WRITES);
            const commit = this.#ctx.room().commit((tx) => batch.forEach((path) => tx.files.delete(path, { purge })));
            results.push(...(await commit).results);
        }
        return deletionOf(this.#ctx.parent, "file", results);
    }

    /** Moves all files below a folder to the trash. */
    async deleteFolder(folder: string, options?: DeleteOptions): Promise<Deletion> {
        const prefix = `${folder.replace(/\/$/, "")}/`;
        if (prefix === "/") throw new FieldInvalid("the folder's path is empty", { metadata: { field: "folder" } });
        const paths = [];
        for await (const { path } of this.list(prefix)) paths.push(path);
        return this.deleteMany(paths, options);
    }

    /** Yields the files under a prefix, at once and after changes. Each turn lists them again. */
    async *listings(prefix = "", { signal }: Abortable = {}): AsyncGenerator<File[], void> {
        const { raw, parent } = this.#ctx;
        let listed = 0n;
        const list = async (): Promise<File[]> => {
            const all = [];
            for await (const page of pages(raw.listFiles, { parent, prefix })) all.push(page);
            listed = present(all[0]).revision;
            return all.flatMap((page) => page.files);
        };
        for (;;) {
            yield await list();
            try {
                for await (const { revision } of this.watch(prefix, { after: listed, signal }))
                    if (revision > listed) yield await list();
                return;
            } catch (error) {
                if (!(error instanceof HistoryGap)) throw error;
            }
        }
    }

    /** Yields the changes under a prefix after a revision, by default from now on. Throws `HistoryGap`. */
    async *watch(prefix = "", { after, signal }: { after?: bigint } & Abortable = {}): AsyncGenerator<FileEvent, void> {
        const { raw, session, parent } = this.#ctx;
        const afterRevision = after ?? (await raw.describeFiles({ parent }, { signal })).revision;
        const open = (signal: AbortSignal) => raw.watchFiles({ parent, prefix, afterRevision }, { signal });
        for await (const { body } of session.whileOpen(open, signal)) {
            if (body.case === "gap") throw new HistoryGap(body.value.fromRevision, body.value.toRevision);
            for (const event of body.case === "eventBatch" ? body.value.events : []) {
                if (event.kind.case !== "fileChange") continue;
                const { kind: change, path, newPath, etag } = event.kind.value;
                const kind = change === Change.MOVED ? "moved" : change === Change.DELETED ? "deleted" : "written";
                yield { kind, path, newPath, etag, participant: event.participant, revision: event.revision };
            }
        }
    }

    /** Returns a URL that reads the file without a credential, or with `write` takes it by PUT. Default: for an hour. */
    async url(
        path: string,
        {
            ttlMs,
            maxBytes,
            ...access
        }: { ttlMs?: number; write?: boolean; download?: boolean; maxBytes?: number; once?: boolean } = {},
    ): Promise<string> {
        const signed = await this.#ctx.raw.signFileUrl({
            name: this.#name(path),
            ttl: duration(ttlMs),
            maxBytes: maxBytes === undefined ? undefined : BigInt(maxBytes),
            ...access,
        });
        return this.#ctx.session.connection.address.href + signed.path.replace(/^\//, "");
    }

    #name(path: string): string {
        return `${this.#ctx.parent}/files/${path}`;
    }
}
