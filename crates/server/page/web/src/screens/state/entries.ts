// Reads a room's entries, now or at a revision, and keeps an index of them current.

import { EntryNotFound, pages } from "conclave-client";
import type { Entry, Event } from "conclave-client/api";
import { useEffect, useState } from "react";

import {
    type Read,
    caller,
    can,
    isOutage,
    noteRefusal,
    preview,
    raw,
    textOf,
    toBase64,
    toMs,
    useRoom,
} from "../../data";

export interface Summary extends Partial<Pick<Entry, "writer" | "updateTime" | "expireTime">> {
    key: string;
    /** The start of the value. */
    start?: string;
}

type Selector = { prefix?: string; key?: string };

/** Most keys in the index. */
export const MAX_KEYS = 200_000;
/** A larger state is indexed without its values. */
const MAX_SNAPSHOT_BYTES = 32 << 20;
const DRAW_PAUSE_MS = 50;
const RETRY_MS = 2000;

/** Returns the sorted entries under a prefix. One snapshot and then only the changes cross the network. */
export function useIndex(prefix: string): Read<Summary[]> {
    const { parent, at } = useRoom();
    const [data, setData] = useState<Summary[]>();
    const [error, setError] = useState<Error | null>(null);
    const [attempt, setAttempt] = useState(0);
    const refetch = async () => setAttempt((count) => count + 1);
    useEffect(() => setData(undefined), [parent, at, prefix]);
    useEffect(() => {
        const left = new AbortController();
        const indexes = selectorsOf(prefix).map((selector) => new Index(parent, selector, left.signal));
        let timer: number | undefined;
        let pauseMs = 0;
        const draw = () => {
            if (left.signal.aborted) return;
            const start = performance.now();
            const all = indexes.flatMap(({ entries }) => [...entries.values()]);
            setData(all.sort((a, b) => (a.key < b.key ? -1 : 1)).filter(({ key }, i) => key !== all[i - 1]?.key));
            setError(null);
            timer = undefined;
            pauseMs = DRAW_PAUSE_MS + 10 * (performance.now() - start);
        };
        const changed = () => void (timer ??= window.setTimeout(draw, pauseMs));
        Promise.all(indexes.map((index) => index.follow(at, changed))).catch((failure: Error) => {
            if (left.signal.aborted) return;
            left.abort();
            noteRefusal(failure);
            setError(failure);
            if (isOutage(failure)) timer = window.setTimeout(refetch, RETRY_MS);
        });
        return () => {
            left.abort();
            clearTimeout(timer);
        };
    }, [parent, at, prefix, attempt, caller]);
    return { data, error, isLoading: !data, dataUpdatedAt: 0, refetch };
}

/** Returns `null` for an absent entry. */
export async function readEntry(parent: string, key: string, at?: bigint): Promise<Entry | null> {
    if (at) {
        const { entries, unknownKeys } = await raw.listPastEntries({ parent, key, atRevision: at });
        if (unknownKeys.length > 0) throw new Error("the room no longer keeps the value of that time");
        return entries[0] ?? null;
    }
    try {
        return (await raw.getEntry({ name: `${parent}/state/${key}` })).entry ?? null;
    } catch (error) {
        if (error instanceof EntryNotFound) return null;
        throw error;
    }
}

/** Returns the pieces of a JSON file. Values are strings in it, so that no reader rounds their numbers. */
export async function exportEntries(
    parent: string,
    prefix: string,
    at: bigint | undefined,
    onProgress: (count: number) => void,
): Promise<string[]> {
    const pieces: string[] = [];
    const unknown: string[] = [];
    for (const selector of selectorsOf(prefix)) {
        for await (const page of list({ parent, ...selector }, at)) {
            unknown.push(...(page.unknownKeys ?? []));
            for (const entry of page.entries) pieces.push(`${pieces.length > 0 ? "," : ""}\n${entryJson(entry)}`);
            onProgress(pieces.length);
        }
    }
    return [`{"entries":[`, ...pieces, `\n]${at ? `,"unknown_keys":${JSON.stringify(unknown)}` : ""}}\n`];
}

function entryJson({ key, value, headers, writer, revision, expireTime }: Entry): string {
    const text = textOf(value);
    const content =
        text === undefined ? { value: toBase64(value), encoding: "base64" } : { value: text, encoding: "text" };
    const fields = { key, ...content, headers, writer, expire_time: expireTime ? new Date(toMs(expireTime)) : null };
    return `${JSON.stringify(fields).slice(0, -1)},"revision":${revision}}`;
}

/** A token for some keys may list only those. */
function selectorsOf(prefix: string): Selector[] {
    const patterns = caller.scopes.flatMap((scope) => /^state(?:\.read)?=(.*)$/s.exec(scope)?.[1] ?? []);
    const own = patterns.filter((pattern) => pattern.startsWith(prefix));
    if (own.length === 0 || can(`state.read=${prefix}*`)) return [{ prefix }];
    return own.map((pattern) => (pattern.endsWith("*") ? { prefix: pattern.slice(0, -1) } : { key: pattern }));
}

async function* list(
    request: Selector & { parent: string; keysOnly?: boolean },
    at?: bigint,
    signal?: AbortSignal,
): AsyncGenerator<{ entries: Entry[]; revision: bigint; unknownKeys?: string[] }, void> {
    const paged = { ...request, pageSize: 1000 };
    if (at) return yield* pages(raw.listPastEntries, { ...paged, atRevision: at }, { signal });
    if (!request.key) return yield* pages(raw.listEntries, paged, { signal });
    const entry = await readEntry(request.parent, request.key);
    yield { entries: entry ? [entry] : [], revision: 0n };
}

class Index {
    readonly entries = new Map<string, Summary>();
    #request: Selector & { parent: string };
    #signal: AbortSignal;

    constructor(parent: string, selector: Selector, signal: AbortSignal) {
        this.#request = { parent, ...selector };
        this.#signal = signal;
    }

    async follow(at: bigint | undefined, changed: () => void): Promise<void> {
        const signal = this.#signal;
        const size = await raw.describeState(this.#request, { signal });
        const keysOnly = size.sizeBytes > MAX_SNAPSHOT_BYTES || size.entryCount > MAX_KEYS;
        let afterRevision = 0n;
        for await (const page of at || keysOnly ? list({ ...this.#request, keysOnly }, at, signal) : []) {
            afterRevision ||= page.revision;
            page.entries.forEach(this.#put);
            for (const key of page.unknownKeys ?? []) this.entries.set(key, { key });
            changed();
            if (this.entries.size >= MAX_KEYS) break;
        }
        if (at) return;
        for await (const { body } of raw.watchEntries({ ...this.#request, afterRevision }, { signal })) {
            const events = body.case === "eventBatch" ? body.value.events : [];
            events.forEach(this.#apply);
            if (events.length > 0 || body.case === "live") changed();
        }
    }

    #apply = ({ kind }: Event) => {
        if (kind.case === "entrySnapshot") {
            if (kind.value.part === 0) this.entries.clear();
            kind.value.entries.forEach(this.#put);
        } else if (kind.case === "entryChange") {
            if (kind.value.entry) this.#put(kind.value.entry);
            else this.entries.delete(kind.value.key);
        }
    };

    #put = ({ key, value, writer, updateTime, expireTime }: Entry) => {
        if (this.entries.size >= MAX_KEYS && !this.entries.has(key)) return;
        this.entries.set(key, { key, start: preview(value), writer, updateTime, expireTime });
    };
}
