// Lists, restores and purges what was deleted.

import { timestampFromDate } from "@bufbuild/protobuf/wkt";

import { isTransient } from "./connection.js";
import { ConclaveError } from "./errors.js";
import { TrashKind as Kind, type RestoreTrashResponse, type TrashEntry as Listed } from "./generated/api.js";
import { FieldInvalid, TrashEntryNotFound, errorClasses } from "./generated/errors.js";
import { idOf, roomName } from "./names.js";
import { type Raw, pages, present } from "./raw.js";
import { date } from "./values.js";
import type { Abortable } from "./waiting.js";

const KINDS = ["room", "document", "file", "database", "table", "memory"] as const;
const CONDITIONS = ["room", "id", "lastId", "kind", "path", "pathPrefix", "deleter", "since", "all"];
const WHOLE_PROJECT = "rooms/-";

export type TrashKind = (typeof KINDS)[number];

/** Selects the entries that meet all its conditions. An entry is a filter that selects itself. */
export interface TrashFilter {
    /** A room's name or id. */
    room?: string;
    id?: string;
    /** Widens `id` to a range. */
    lastId?: string;
    kind?: TrashKind;
    path?: string;
    pathPrefix?: string;
    deleter?: string;
    since?: Date;
    /** Stands in for a condition, without which `restore` and `purge` refuse a filter. */
    all?: true;
}

export interface TrashEntry {
    /** The name of the deleted room, or of the room that held what was deleted. */
    room: string;
    /** The id from which a deleted room's name derives; otherwise that name. */
    roomId: string;
    /** The annotations of a deleted room; empty for the other kinds. */
    annotations: Record<string, string>;
    id: string;
    kind: TrashKind;
    /** A path, or the name of a database, table or memory; empty for a room. */
    path: string;
    /** A table's branch; empty for `main`. */
    branch: string;
    sizeBytes: bigint;
    deleter: string;
    deleteTime: Date;
    expireTime: Date;
}

/** Selects exactly the entries that one call has made. It is JSON, and empty if nothing went to the trash. */
export type Deletion = readonly Pick<TrashFilter, "room" | "kind" | "id" | "lastId">[];

export interface DeleteOptions {
    /** Erases at once, instead of moving to the trash. Needs the scope `purge`. */
    purge?: boolean;
}

export class Trash {
    #raw: Raw;
    #parent: string;

    /** @internal */
    constructor(raw: Raw, parent = WHOLE_PROJECT) {
        this.#raw = raw;
        this.#parent = parent;
    }

    /** Lists entries, the newest first. */
    async *list(filter: TrashFilter = {}, options?: Abortable): AsyncGenerator<TrashEntry, void> {
        for await (const page of pages(this.#raw.listTrash, this.#request(filter), options)) {
            yield* page.entries.map(entryOf);
        }
    }

    /**
     * Brings back the newest selected entry of each path, or with `kind: "room"` a room, and returns their number.
     * It replaces nothing: it brings back what it can, and then throws the first refusal.
     */
    async restore(what: TrashFilter | Deletion, options: { newPath?: string } & Abortable = {}): Promise<number> {
        const filters = checked(what);
        if (filters.length === 0) throw new TrashEntryNotFound("the deletion has put nothing into the trash");
        let count = 0;
        let refusal: ConclaveError | undefined;
        for (const filter of filters) {
            try {
                count += await this.#restore(filter, options);
            } catch (error) {
                if (!(error instanceof ConclaveError) || isTransient(error)) throw error;
                refusal ??= error;
            }
        }
        if (refusal) throw refusal;
        return count;
    }

    /** Erases the selected entries for good, and returns their number. Needs the scope `purge`. */
    async purge(what: TrashFilter | Deletion, options?: Abortable): Promise<number> {
        let count = 0;
        for (const filter of checked(what))
            count += Number((await this.#raw.purgeTrash(this.#request(filter), options)).purgedCount);
        return count;
    }

    async #restore(filter: TrashFilter, { newPath, signal }: { newPath?: string } & Abortable): Promise<number> {
        const request = this.#request(filter);
        if (request.parent === WHOLE_PROJECT)
            throw invalid("room", "is required, because one call restores in one room");
        if (filter.kind !== "room") return countOf(await this.#raw.restoreTrash({ ...request, newPath }, { signal }));
        if (newPath) throw invalid("newPath", "must be absent, because a room comes back only under its own name");
        await this.#raw.undeleteRoom({ name: request.parent, trashId: filter.id }, { signal });
        return 1;
    }

    #request({ room, id, lastId, kind, path, pathPrefix, deleter, since }: TrashFilter) {
        if (kind !== undefined && !KINDS.includes(kind)) throw invalid("kind", `must be one of ${KINDS.join(", ")}`);
        const typed = {
            kind: kind && Kind[kind.toUpperCase() as Uppercase<TrashKind>],
            sinceTime: since && timestampFromDate(since),
        };
        const parent = room === undefined ? this.#parent : `rooms/${roomName(room)}`;
        return { parent, filter: { id, lastId, path, pathPrefix, deleter, ...typed } };
    }
}

function entryOf(entry: Listed): TrashEntry {
    const { id, path, branch, annotations, sizeBytes, deleter } = entry;
    const room = roomName(entry.room);
    const place = { room, roomId: idOf(room, annotations.id), annotations, id, path, branch };
    const times = { deleteTime: date(entry.deleteTime), expireTime: date(entry.expireTime) };
    return { ...place, kind: Kind[entry.kind].toLowerCase() as TrashKind, sizeBytes, deleter, ...times };
}

/** Describes the entries that responses name. Only adjacent ids share a range, so it holds no other deletion. */
export function deletionOf(parent: string, kind: TrashKind, responses: readonly { trashId: string }[]): Deletion {
    const ranges: { id: string; lastId?: string }[] = [];
    for (const { trashId } of responses.filter(({ trashId }) => trashId)) {
        const last = ranges.at(-1);
        if (last && BigInt(last.lastId ?? last.id) + 1n === BigInt(trashId)) last.lastId = trashId;
        else ranges.push({ id: trashId });
    }
    return ranges.map((range) => ({ room: roomName(parent), kind, ...range }));
}

/** Refuses a filter that would select more than its author meant, through a misspelled or empty condition. */
function checked(what: TrashFilter | Deletion): readonly TrashFilter[] {
    const filters: readonly TrashFilter[] = Array.isArray(what) ? what : [{ ...what }];
    for (const filter of filters.filter(({ id }) => !id)) {
        const conditions = Object.entries(filter);
        if (conditions.length === 0) throw invalid("filter", "needs a condition, or `all: true`");
        for (const [name, value] of conditions) {
            if (!CONDITIONS.includes(name)) throw invalid(name, `is none of the conditions ${CONDITIONS.join(", ")}`);
            if (!value) throw invalid(name, "is empty, so it would select every entry: give a value, or leave it out");
        }
    }
    return filters;
}

function countOf({ restoredCount, failedCount, failures: [first] }: RestoreTrashResponse): number {
    if (!first) return Number(restoredCount);
    const { path } = present(first.entry);
    const message = `${failedCount} of the entries stay in the trash, such as ${path}: ${first.message}`;
    throw new (errorClasses.get(first.reason) ?? ConclaveError)(message, { reason: first.reason, metadata: { path } });
}

function invalid(field: string, rule: string): FieldInvalid {
    return new FieldInvalid(`\`${field}\` ${rule}`, { metadata: { field, rule } });
}
