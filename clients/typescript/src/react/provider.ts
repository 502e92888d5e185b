// Gives components their room.

import { Fragment, type ReactNode, createContext, createElement, useContext, useEffect, useState } from "react";

import type { Client } from "../client.js";
import { isTransient } from "../connection.js";
import type { Room } from "../room.js";
import { sleep } from "../waiting.js";
import { Drafts } from "./drafts.js";

const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 10_000;

const RoomContext = createContext<Room | undefined>(undefined);

export interface OpeningProps {
    client: Client;
    /** The room's name, or any id. */
    name: string;
    create?: boolean;
    /** Shown while the room opens, and on a server. */
    fallback?: ReactNode;
    children?: ReactNode;
}

/** Opens the room `name` while it is mounted, or passes on a `room` that the program has opened. */
export function RoomProvider(props: OpeningProps | { room: Room; children?: ReactNode }): ReactNode {
    if ("room" in props) return createElement(RoomContext.Provider, { value: props.room }, props.children);
    return createElement(Opening, { ...props, key: props.name });
}

export function useRoom(): Room {
    const room = useContext(RoomContext);
    if (!room) throw new Error("Conclave's hooks work only below a <RoomProvider>");
    return room;
}

function Opening({ client, name, create, fallback, children }: OpeningProps): ReactNode {
    const [opened, setOpened] = useState<{ client: Client; room?: Room; error?: unknown }>();
    useEffect(() => {
        const stopped = new AbortController();
        const { signal } = stopped;
        const keepOpen = async () => {
            const room = await openPatiently("the room", () => client.room(name, { create, signal }), signal);
            try {
                signal.throwIfAborted();
                setOpened({ client, room });
                // This loop throws the error that closes the room.
                for (const statuses = room.watchStatus({ signal }); !(await statuses.next()).done;);
            } finally {
                void Drafts.of(room.state)
                    .settled()
                    .then(() => room.close());
            }
        };
        keepOpen().catch((error: unknown) => signal.aborted || setOpened({ client, error }));
        return () => {
            stopped.abort();
            setOpened(undefined);
        };
    }, [client, name, create]);
    if (opened?.client !== client) return createElement(Fragment, null, fallback);
    if (!opened.room) throw opened.error;
    return createElement(RoomContext.Provider, { value: opened.room }, children);
}

/** Retries also before any gateway has answered, because a page may load during an outage. */
export async function openPatiently<T>(what: string, open: () => Promise<T>, signal: AbortSignal): Promise<T> {
    // React's strict mode has stopped its first effect by then, so the token is fetched once.
    await Promise.resolve();
    for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
        signal.throwIfAborted();
        try {
            return await open();
        } catch (error) {
            if (!isTransient(error)) throw error;
            if (pauseMs === FIRST_PAUSE_MS) console.warn(`${what} cannot be opened yet:`, error);
        }
        await sleep(pauseMs * (0.5 + Math.random()), signal);
    }
}
