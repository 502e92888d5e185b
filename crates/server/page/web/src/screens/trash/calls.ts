// Brings back and purges entries of the trash. Each call names them by id, so it reaches only what the person has seen.

import { type TrashEntry, TrashKind } from "conclave-client/api";
import { Brain, Database, File, FileText, Hash, type LucideIcon, Table2 } from "lucide-react";

import { cli, plural, raw, shortName } from "../../data";
import { describeError } from "../../ui";
import { titleOf } from "../rooms/titles";

export type Entry = Pick<TrashEntry, "room" | "id" | "kind" | "path"> & Partial<Pick<TrashEntry, "annotations">>;

/** `family` is that of the scope which deleting needs. */
export const KINDS = new Map<TrashKind, { label: string; icon: LucideIcon; family: string }>([
    [TrashKind.ROOM, { label: "Room", icon: Hash, family: "" }],
    [TrashKind.DOCUMENT, { label: "Document", icon: FileText, family: "sync" }],
    [TrashKind.FILE, { label: "File", icon: File, family: "files" }],
    [TrashKind.DATABASE, { label: "Database", icon: Database, family: "sql" }],
    [TrashKind.TABLE, { label: "Table", icon: Table2, family: "tables" }],
    [TrashKind.MEMORY, { label: "Memory", icon: Brain, family: "memory" }],
]);

/** Entries of one kind and one room whose ids follow each other. */
interface Run extends Entry {
    lastId: string;
    count: number;
}

export const keyOf = ({ room, id }: Entry) => `${shortName(room)}/${id}`;
export const nameOf = ({ room, path, annotations = {} }: Omit<Entry, "id">) =>
    path || titleOf({ name: room, annotations });
export const wordOf = (kind: TrashKind) => TrashKind[kind].toLowerCase();

export function scopeOf({ kind, path }: Omit<Entry, "id">): string {
    return kind === TrashKind.ROOM ? "rooms.write" : `${KINDS.get(kind)?.family}=${path}`;
}

/** Brings back what it can, and then throws the first refusal. `entries` have the newest first. */
export async function restore(entries: Entry[], newPath = ""): Promise<void> {
    let restored = 0;
    let refusal: unknown;
    for (const run of runsOf(entries)) {
        try {
            if (run.kind === TrashKind.ROOM) {
                await raw.undeleteRoom({ name: run.room, trashId: run.id });
                restored++;
                continue;
            }
            const done = await raw.restoreTrash({ parent: run.room, filter: filterOf(run), newPath });
            restored += Number(done.restoredCount);
            refusal ??= done.failures.map(({ entry, message }) => `${entry?.path}: ${message}`)[0];
        } catch (error) {
            refusal ??= entries.length > 1 ? `${nameOf(run)}: ${(error as Error).message}` : error;
        }
    }
    if (refusal && entries.length === 1) throw refusal as Error;
    if (refusal) throw partial(restored, entries.length, refusal);
}

/** Brings back the newest entry of each path with a prefix, including those beyond the loaded pages. */
export async function restoreAll(parent: string, filter: { pathPrefix: string; kind: TrashKind }): Promise<void> {
    const { restoredCount, failedCount, failures } = await raw.restoreTrash({ parent, filter });
    const [first] = failures;
    if (first) throw partial(restoredCount, restoredCount + failedCount, `${first.entry?.path}: ${first.message}`);
}

export async function purge(entries: Entry[]): Promise<void> {
    for (const run of runsOf(entries)) await raw.purgeTrash({ parent: run.room, filter: filterOf(run) });
}

export function commandOf(verb: "restore" | "purge", entries: Entry[], ...flags: (string | false)[]): string {
    const line = ({ room, id, lastId, count, kind }: Run) =>
        cli("trash", verb, shortName(room), count > 1 ? `${id}-${lastId}` : id, `--kind=${wordOf(kind)}`, flags);
    return runsOf(entries).map(line).join("\n");
}

function partial(restored: number | bigint, total: number | bigint, refusal: unknown): Error {
    return new Error(`${restored} of ${plural(total, "entry", "entries")} came back. ${describeError(refusal)}`);
}

function filterOf({ id, lastId, count, kind }: Run) {
    return { id, lastId: count > 1 ? lastId : "", kind };
}

function runsOf(entries: Entry[]): Run[] {
    const numberOf = (id: string) => BigInt(id.replace("t", ""));
    const runs: Run[] = [];
    for (const entry of entries) {
        const run = runs.at(-1);
        const isAlike = run?.room === entry.room && run.kind === entry.kind && run.kind !== TrashKind.ROOM;
        if (isAlike && numberOf(entry.id) + 1n === numberOf(run.id))
            Object.assign(run, { id: entry.id, count: run.count + 1 });
        else runs.push({ ...entry, lastId: entry.id, count: 1 });
    }
    return runs;
}
