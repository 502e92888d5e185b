"use client";
// React hooks. They keep their last value while the connection is lost, and throw other errors to an error boundary.

import { type DependencyList, useCallback, useEffect, useMemo, useState } from "react";

import type { Client } from "./client.js";
import type { SharedDocument } from "./document.js";
import { Closed, HistoryGap, ignoring } from "./errors.js";
import type { File } from "./generated/api.js";
import { JobNotFound, StreamNotFound } from "./generated/errors.js";
import type { ListedRoom, WatchedRooms } from "./listings.js";
import type { Message } from "./messages.js";
import type { Participant } from "./presence.js";
import type { JobStatus } from "./queue/handle.js";
import { type Change, Drafts, type Shown } from "./react/drafts.js";
import { openPatiently, useRoom } from "./react/provider.js";
import type { Status } from "./session.js";
import type { FollowOptions, Piece, StreamStatus } from "./stream.js";
import { isJson } from "./stream/writer.js";
import { type Labels, compareKeys } from "./values.js";
import { onAbort } from "./waiting.js";

export { type OpeningProps, RoomProvider, useRoom } from "./react/provider.js";

const NONE: readonly never[] = [];

/** Returns the newest value of any stream, or `undefined` before the first. Starts again when `dependencies` change. */
export function useLatest<T>(
    open: (signal: AbortSignal) => AsyncIterable<T>,
    dependencies: DependencyList,
): T | undefined {
    const source = useCallback(open, dependencies);
    const [latest, setLatest] = useState<{ source: unknown; value?: T; error?: unknown }>();
    useEffect(() => {
        const stopped = new AbortController();
        const read = async () => {
            for await (const value of source(stopped.signal)) {
                if (stopped.signal.aborted) return;
                setLatest({ source, value });
            }
        };
        read()
            .catch(ignoring(Closed))
            .catch((error: unknown) => stopped.signal.aborted || setLatest({ source, error }));
        return () => stopped.abort();
    }, [source]);
    if (latest?.source !== source) return undefined;
    if ("error" in latest) throw latest.error;
    return latest.value;
}

/** Follows the first rooms that the client's `token` covers, and needs no provider. Returns `undefined` at first. */
export function useRooms(client: Client, filter: WatchedRooms = {}): readonly ListedRoom[] | undefined {
    async function* watch(signal: AbortSignal) {
        const open = async () => {
            const lists = client.watchRooms(filter, { signal });
            return { first: await lists.next(), lists };
        };
        const { first, lists } = await openPatiently("the list of rooms", open, signal);
        if (!first.done) yield first.value;
        yield* lists;
    }
    return useLatest(watch, [client, JSON.stringify(filter)]);
}

/** Puts a value, deletes the entry for `undefined`, or runs `state.update` for a function. */
export type SetEntry<T> = (value: Change<T>) => Promise<void>;

/** Returns an entry's value, its setter, and whether the value has loaded. A value that is set shows at once. */
export function useEntry<T = unknown>(key: string): [value: T | undefined, set: SetEntry<T>, isLoaded: boolean] {
    const { state } = useRoom();
    async function* watch(signal: AbortSignal) {
        for await (const value of state.watchKey<T>(key, { signal })) yield { value };
    }
    const latest = useLatest(watch, [state, key]);
    const drafts = useDrafts(key);
    // A setter that is kept after the key has changed must not see the value of the new key.
    const stored = useMemo<{ latest?: typeof latest }>(() => ({}), [state, key]);
    useEffect(() => void (stored.latest = latest), [stored, latest]);
    const set = useCallback<SetEntry<T>>((value) => Drafts.of(state).set(key, value, stored.latest), [stored]);
    return [drafts.has(key) ? (drafts.get(key) as T) : latest?.value, set, latest !== undefined];
}

/** Returns the values under a prefix by key, or `undefined` while they load. */
export function useEntries<T = unknown>(prefix = ""): ReadonlyMap<string, T> | undefined {
    const { state } = useRoom();
    async function* watch(signal: AbortSignal) {
        for await (const values of state.watch<T>(prefix, { signal })) yield new Map(values);
    }
    const stored = useLatest(watch, [state, prefix]);
    const drafts = useDrafts(prefix);
    return useMemo(() => {
        const own = [...drafts].filter(([key]) => key.startsWith(prefix)) as [string, T][];
        if (!stored || own.length === 0) return stored;
        const all = [...new Map([...stored, ...own])].filter(([, value]) => value !== undefined);
        return new Map(all.sort(([one], [other]) => compareKeys(one, other)));
    }, [stored, drafts, prefix]);
}

/** Returns drafts that are current under a prefix. They are state, so that they change in step with the watches. */
function useDrafts(prefix: string): Shown {
    const drafts = Drafts.of(useRoom().state);
    const [seen, setSeen] = useState({ drafts, prefix, shown: drafts.shown });
    useEffect(() => {
        const listener = (key: string) => key.startsWith(prefix) && setSeen({ drafts, prefix, shown: drafts.shown });
        listener(prefix);
        drafts.listeners.add(listener);
        return () => void drafts.listeners.delete(listener);
    }, [drafts, prefix]);
    return seen.drafts === drafts && seen.prefix === prefix ? seen.shown : drafts.shown;
}

export function useParticipants(): readonly Participant[] {
    const { presence } = useRoom();
    return useLatest((signal) => presence.watch({ signal }), [presence]) ?? NONE;
}

/** Joins the room while the component is mounted. Use it once for each room. */
export function usePresence(attributes: Labels = {}): Participant | undefined {
    const { presence } = useRoom();
    async function* join() {
        yield presence.join({ attributes });
    }
    // If leaving fails, the participant's lease ends.
    useEffect(() => () => void presence.leave().catch(() => {}), [presence]);
    return useLatest(join, [presence, JSON.stringify(attributes)]) ?? presence.self;
}

/** Returns the newest messages of the log, the oldest of them first. */
export function useMessages<T = unknown>(count = 100): readonly Message<T>[] {
    const { messages } = useRoom();
    async function* watch(signal: AbortSignal) {
        for (let floor = 0n; ;) {
            let last = await messages.last<T>(count, { signal });
            yield last;
            try {
                for await (const message of messages.follow<T>({ after: last.at(-1)?.revision ?? floor, signal })) {
                    yield (last = [...last, message].slice(Math.max(0, last.length + 1 - count)));
                }
                return;
            } catch (error) {
                if (!(error instanceof HistoryGap)) throw error;
                floor = error.toRevision;
            }
        }
    }
    return useLatest(watch, [messages, count]) ?? NONE;
}

/** Returns the files under a prefix. */
export function useFiles(prefix = ""): readonly File[] {
    const { files } = useRoom();
    return useLatest((signal) => files.listings(prefix, { signal }), [files, prefix]) ?? NONE;
}

export interface StreamView<T> {
    text: string;
    /** Empty unless the stream holds JSON. */
    values: readonly T[];
    state: "waiting" | "missing" | StreamStatus;
    error: string;
}

const NO_STREAM: StreamView<never> = { text: "", values: NONE, state: "waiting", error: "" };

/** Returns all that a stream has. When a job starts the stream anew, so does the text. Without a path, it waits. */
export function useStream<T = unknown>(
    path: string | undefined,
    { job, wait }: Pick<FollowOptions, "job" | "wait"> = {},
): StreamView<T> {
    const room = useRoom();
    async function* watch(signal: AbortSignal): AsyncGenerator<StreamView<T>> {
        if (path === undefined) return;
        const stream = room.stream<T>(path);
        let view: StreamView<T> = NO_STREAM;
        try {
            // A page with many finished answers then opens no socket for them.
            const first = await stream.read({ signal }).catch(ignoring(StreamNotFound));
            if (first) yield (view = extend(view, first));
            if (first && first.state !== "open") return;
            for await (const piece of stream.follow({ offset: first?.offset, job, wait, signal })) {
                yield (view = extend(piece.restarted ? NO_STREAM : view, piece));
                if (piece.state !== "open") return;
            }
        } catch (error) {
            ignoring(StreamNotFound)(error);
            yield { ...NO_STREAM, state: "missing" };
        }
    }
    return useLatest(watch, [room, path, job, wait]) ?? NO_STREAM;
}

function extend<T>({ text, values }: StreamView<T>, piece: Piece<T>): StreamView<T> {
    const { state, error } = piece;
    return {
        text: text + piece.text,
        values: isJson(piece.contentType) ? [...values, ...piece.values] : NONE,
        state,
        error,
    };
}

/** Returns a submitted job's status: `undefined` while it loads or without an id, and `null` once it has expired. */
export function useJob<Result = unknown, Progress = unknown>(
    id: string | undefined,
): JobStatus<Result, Progress> | null | undefined {
    const room = useRoom();
    async function* watch(signal: AbortSignal) {
        try {
            if (id) yield* room.job<Result, Progress>(id).watch({ signal });
        } catch (error) {
            yield ignoring(JobNotFound)(error) ?? null;
        }
    }
    return useLatest(watch, [room, id]);
}

/** Keeps a document open while the component is mounted. Returns `undefined` while it loads. */
export function useDocument(path: string): SharedDocument | undefined {
    const room = useRoom();
    async function* open(signal: AbortSignal) {
        const document = await room.document(path, { signal });
        // Edits from an outage are saved even after the component is gone.
        onAbort(
            signal,
            () =>
                void document
                    .saved()
                    .then(() => document.close())
                    .catch(() => {}),
        );
        yield document;
        throw await document.ended;
    }
    return useLatest(open, [room, path]);
}

export function useStatus(): Status {
    const room = useRoom();
    async function* watch(signal: AbortSignal): AsyncGenerator<Status> {
        yield* room.watchStatus({ signal });
        yield "closed";
    }
    return useLatest(watch, [room]) ?? room.status;
}
