// The open room. One stream of its events tells all reads on the screen when to run again.

import type { Query } from "@tanstack/react-query";
import type { Room } from "conclave-client";
import type { Event } from "conclave-client/api";
import { createContext, useContext, useEffect, useEffectEvent, useMemo, useState } from "react";

import { useAt } from "./location";
import { type LiveTopic, isOutage, noteRefusal, queries } from "./queries";
import { can } from "./scopes";
import { caller, client, raw } from "./session";

export interface OpenRoom {
    /** The room's name, without `rooms/`. */
    room: string;
    /** `rooms/{room}`. */
    parent: string;
    /** The revision that is shown; `undefined` for the present. */
    at: bigint | undefined;
    /** The library's session, once it is open. The person has joined the room through it. */
    session: Room | undefined;
    isConnected: boolean;
    error: unknown;
}

const TOPICS: Record<string, LiveTopic> = {
    message: "messages",
    document: "documents",
    queue: "queues",
    participant: "participants",
    entry: "state",
    file: "files",
};
/** Shortest pause between two runs of a live read. A slow read pauses for twice its duration. */
const MIN_PAUSE_MS = 400;
const REOPEN_MS = 2000;

export const RoomContext = createContext<OpenRoom | undefined>(undefined);
const listeners = new Set<(events: Event[]) => void>();
const running = new WeakSet<Query>();
const outdated = new WeakSet<Query>();

export function useRoom(): OpenRoom {
    return useContext(RoomContext)!;
}

/** Passes each batch of the open room's new events to `listener`. */
export function useRoomEvents(listener: (events: Event[]) => void): void {
    const latest = useEffectEvent(listener);
    useEffect(() => {
        listeners.add(latest);
        return () => void listeners.delete(latest);
    }, []);
}

/** Joins a room and follows its events, for as long as the component lasts. */
export function useOpenRoom(room: string): OpenRoom {
    const at = useAt();
    const [session, setSession] = useState<Room>();
    const [isConnected, setConnected] = useState(true);
    const [error, setError] = useState<unknown>();
    useEffect(() => {
        const left = new AbortController();
        const { signal } = left;
        // A link of the form `/#room=` creates its room.
        const create = new URLSearchParams(location.search).has("create") && can("rooms.write");
        const attend = async () => {
            const opened = await client.room(room, { create });
            if (signal.aborted) return opened.close();
            signal.addEventListener("abort", () => void opened.close());
            setSession(opened);
            persist(() => follow(`rooms/${room}`, signal), signal).catch(noteRefusal);
            // A person who may not join, or who finds the room full, can still look.
            opened.presence.join({ role: "user", attributes: { client: "console" } }).catch(noteRefusal);
            for await (const status of opened.watchStatus({ signal })) {
                setConnected(status === "connected");
                // The library waits for a new token for ever, but only a new sign-in may bring one.
                if (status !== "connected") raw.getCaller({}).catch(noteRefusal);
            }
        };
        setError(undefined);
        persist(attend, signal).catch(setError);

        return () => left.abort();
    }, [room, caller]);
    useEffect(() => noteRefusal(error), [error]);
    return useMemo(
        () => ({ room, parent: `rooms/${room}`, at, session, isConnected, error }),
        [room, at, session, isConnected, error],
    );
}

/** Starts `work` again after each outage. */
async function persist(work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
        try {
            return await work();
        } catch (error) {
            if (!signal.aborted && !isOutage(error)) throw error;
            await pause(REOPEN_MS);
        }
    }
}

async function follow(name: string, signal: AbortSignal): Promise<void> {
    const afterRevision = can("rooms.read") ? (await raw.getRoom({ name }, { signal })).room?.revision : 0n;
    for await (const { body } of raw.watchRoom({ name, afterRevision }, { signal })) {
        // A read may be older than the start of the stream.
        if (body.case === "live" || body.case === "gap") changed(new Set(Object.values(TOPICS)));
        if (body.case !== "eventBatch") continue;
        const { events } = body.value;
        changed(new Set(events.map(({ kind }) => TOPICS[kind.case?.replace(/[A-Z].*/, "") ?? ""])));
        for (const listener of listeners) listener(events);
    }
}

function changed(topics: Set<LiveTopic | undefined>): void {
    for (const query of queries.getQueryCache().findAll({ type: "active" })) {
        const live = query.meta?.live as LiveTopic[] | undefined;
        if (live?.some((topic) => topics.has(topic))) void readAgain(query);
    }
}

/** Never cancels a running read, which would starve it in a busy room. */
async function readAgain(query: Query): Promise<void> {
    outdated.add(query);
    if (running.has(query)) return;
    running.add(query);
    while (outdated.has(query) && query.isActive()) {
        const start = performance.now();
        if (query.state.fetchStatus === "idle") {
            outdated.delete(query);
            await queries.refetchQueries({ predicate: (other) => other === query });
        }
        await pause(Math.max(MIN_PAUSE_MS, query.state.error ? 0 : 2 * (performance.now() - start)));
    }
    running.delete(query);
}

function pause(ms: number): Promise<void> {
    return new Promise((resolve) => setTimeout(resolve, ms));
}
