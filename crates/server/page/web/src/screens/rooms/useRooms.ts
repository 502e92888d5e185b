// Reads rooms with their summaries, one page at a time.

import { NotYetAvailable } from "conclave-client";
import type { Room, RoomOrder } from "conclave-client/api";
import { useEffect, useMemo, useState } from "react";

import { type RequestOf, caller, onlyRoom, raw, usePagedRead } from "../../data";

/** The list is read again after a pause that grows with its length. */
const MIN_PAUSE_MS = 2000;
const PAUSE_PER_ROOM_MS = 80;

export function useRooms(
    filter: Pick<RequestOf<"listRooms">, "namePrefix" | "nameContains" | "annotations" | "problemsOnly">,
    order?: RoomOrder,
) {
    const read = async (pageToken: string, signal: AbortSignal): Promise<{ rooms: Room[]; unreachable?: string[] }> => {
        if (onlyRoom())
            return { rooms: [(await raw.getRoom({ name: caller.room, withSummary: true }, { signal })).room!] };
        const request = { ...filter, pageToken, withSummary: true, returnPartialSuccess: true };
        return raw.listRooms({ ...request, order }, { signal }).catch((error: unknown) => {
            // During an upgrade, a cluster lists its rooms in no order.
            if (order && error instanceof NotYetAvailable) return raw.listRooms(request, { signal });
            throw error;
        });
    };
    const [count, setCount] = useState(0);
    // A filter reads more rooms than it returns.
    const everyMs = MIN_PAUSE_MS + PAUSE_PER_ROOM_MS * Math.max(count, Object.values(filter).some(Boolean) ? 100 : 0);
    const rooms = usePagedRead(["rooms", filter, order], read, (page) => page.rooms, { everyMs, keep: true });
    // A room that changes between two pages may be on both.
    const rows = useMemo(() => [...new Map(rooms.rows.map((room) => [room.name, room])).values()], [rooms.rows]);
    useEffect(() => setCount(rooms.rows.length), [rooms.rows.length]);
    return { ...rooms, rows, unreachable: [...new Set(rooms.data?.flatMap((page) => page.unreachable ?? []))] };
}
