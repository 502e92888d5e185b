// Reads rooms with their summaries, one page at a time.

import type { Room } from "conclave-client/api";
import { useEffect, useState } from "react";

import { caller, raw, shortName, usePagedRead } from "../../data";

/** The list is read again after a pause that grows with its length. */
const MIN_PAUSE_MS = 2000;
const PAUSE_PER_ROOM_MS = 80;

export function useRooms(filter: { nameContains?: string; annotations?: string[]; problemsOnly?: boolean }) {
    const read = async (pageToken: string, signal: AbortSignal): Promise<{ rooms: Room[]; unreachable?: string[] }> => {
        if (caller.room)
            return {
                rooms: [
                    (await raw.getRoom({ name: `rooms/${shortName(caller.room)}`, withSummary: true }, { signal }))
                        .room!,
                ],
            };
        return raw.listRooms({ ...filter, pageToken, withSummary: true, returnPartialSuccess: true }, { signal });
    };
    const [count, setCount] = useState(0);
    // A filter reads more rooms than it returns.
    const everyMs = MIN_PAUSE_MS + PAUSE_PER_ROOM_MS * Math.max(count, Object.values(filter).some(Boolean) ? 100 : 0);
    const rooms = usePagedRead(
        ["rooms", filter],
        read,
        (page) => page.rooms.toSorted((a, b) => a.name.localeCompare(b.name)),
        { everyMs, keep: true },
    );
    useEffect(() => setCount(rooms.rows.length), [rooms.rows.length]);
    return { ...rooms, unreachable: rooms.data?.flatMap((page) => page.unreachable ?? []) ?? [] };
}
