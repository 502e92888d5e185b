// Lists and follows the rooms that a token covers.

import { type Room, RoomOrder } from "./generated/api.js";
import { FieldInvalid } from "./generated/errors.js";
import { idOf, namePrefix, warnIfTooLong } from "./names.js";
import { type Raw, pages } from "./raw.js";
import { date, requireInteger } from "./values.js";
import type { Abortable } from "./waiting.js";

const ORDERS = new Map([
    ["id", RoomOrder.ID],
    ["name", RoomOrder.NAME],
    ["activity", RoomOrder.ACTIVITY],
]);
const DEFAULT_WATCHED = 100;
const MAX_WATCHED = 1000;

export interface RoomFilter {
    /** The start of names, or a group of ids such as `Org:42/`. Default: all rooms that the token covers. */
    namePrefix?: string;
    nameContains?: string;
    /** Annotations that a room must all have: each `key=value`, or `key` for any value. */
    annotations?: string[];
    /** `activity` puts the room with the latest change first. Default: any order in a list, and `name` in a watch. */
    order?: "id" | "name" | "activity";
}

export interface WatchedRooms extends RoomFilter {
    /** Number of rooms to follow, from the start of the order: up to 1,000; default 100. */
    limit?: number;
}

export interface ListingOptions extends Abortable {
    /** Gets the name of each shard that is down. Without it, such a shard fails a list, and delays a watch. */
    onUnreachable?: (shard: string) => void;
}

export interface ListedRoom extends Room {
    /** The id from which the room's name derives, or else that name. */
    id: string;
    /** Time of the latest change in the room. A list without an `order` lacks it. */
    lastActivity?: Date;
}

export async function* listRooms(raw: Raw, filter: RoomFilter, options: ListingOptions) {
    const reported = new Set<string>();
    for await (const page of pages(raw.listRooms, requestOf(filter, options), { signal: options.signal })) {
        for (const shard of page.unreachable.filter((shard) => !reported.has(shard))) {
            reported.add(shard);
            options.onUnreachable?.(shard);
        }
        yield* page.rooms.map(listed);
    }
}

export async function* watchRooms(raw: Raw, { limit, ...filter }: WatchedRooms, options: ListingOptions) {
    const pageSize = requireInteger("limit", limit ?? DEFAULT_WATCHED, 1, MAX_WATCHED);
    let seen;
    for await (const page of raw.watchRooms({ ...requestOf(filter, options), pageSize }, { signal: options.signal })) {
        for (const shard of page.unreachable) options.onUnreachable?.(shard);
        // An idle or resumed stream repeats its answer.
        const state = page.rooms.map(({ uid, etag, revision, locked }) => [uid, etag, revision, locked]).join();
        if (state !== seen) yield page.rooms.map(listed);
        seen = state;
    }
}

function requestOf({ namePrefix: prefix = "", order, ...rest }: RoomFilter, { onUnreachable }: ListingOptions) {
    if (order !== undefined && !ORDERS.has(order))
        throw new FieldInvalid("order must be id, name or activity", { metadata: { field: "order" } });
    const isGroup = /\/\*?$/.test(prefix);
    if (!isGroup) warnIfTooLong(prefix);
    return {
        ...rest,
        namePrefix: isGroup ? namePrefix(prefix.replace(/\*$/, "")) : prefix,
        order: order && ORDERS.get(order),
        returnPartialSuccess: Boolean(onUnreachable),
    };
}

function listed(room: Room): ListedRoom {
    const id = idOf(room.name.slice("rooms/".length), room.annotations.id);
    return { ...room, id, lastActivity: room.activityTime && date(room.activityTime) };
}
