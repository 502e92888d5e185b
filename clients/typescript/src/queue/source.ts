// What a worker needs from a queue or a pool: deliveries, and the place in which to settle each.

import type { Duration } from "@bufbuild/protobuf/wkt";

import { type Delivery, ItemState } from "../generated/api.js";
import { type Raw, pages } from "../raw.js";
import type { Room, RoomContext } from "../room.js";
import type { Committer } from "../transaction.js";
import { MAX_BATCH_ITEMS } from "./send.js";

/** A queue in one life of its room. */
export interface Place extends Committer {
    raw: Raw;
    queue: string;
    /** The queue's resource name. */
    path: string;
    /** True if the worker also serves the queues of this name in other rooms. */
    isPooled?: boolean;
    room(): Room;
    /** Called once for each delivery, when the worker is done with it. */
    leave?(): void;
}

export interface Consumer {
    request: { consumer: string; window: number; lease?: Duration };
    accept(deliveries: [Place, Delivery][]): void;
    ended(error: unknown): void;
}

export interface Source extends Pick<RoomContext, "dependents" | "onShutdown"> {
    /** Returns the function that ends the deliveries. */
    consume(consumer: Consumer): () => void;
    /** Calls `listener` when no lease can be used any more. Returns a function that stops listening. */
    onClose(listener: () => void): () => void;
    /** Releases all that a stopped consumer still holds. */
    release(consumer: string): Promise<void>;
}

export function queueSource(ctx: RoomContext, queue: string): Source {
    const { session, dependents, onShutdown } = ctx;
    const parent = `${ctx.parent}/queues/${queue}`;
    const place: Place = { ...ctx, queue, path: parent };
    return {
        dependents,
        onShutdown,
        consume: ({ request, accept, ended }) =>
            session.subscribe({
                request: () => ({ resource: parent, ...request }),
                events: (events) =>
                    accept(events.flatMap(({ kind }) => (kind.case === "delivery" ? [[place, kind.value]] : []))),
                ended,
            }),
        onClose(ended) {
            const observer = { ended };
            session.observers.add(observer);
            return () => void session.observers.delete(observer);
        },
        async release(consumer) {
            if (session.status !== "connected") return;
            const list = (page: { pageToken?: string }) =>
                session.request("listItems", { parent, state: ItemState.LEASED, pageSize: MAX_BATCH_ITEMS, ...page });
            for await (const { items } of pages(list, {})) {
                const own = items.filter((item) => item.consumer === consumer);
                const deliveries = own.map(({ item, attempts }) => ({ item, attempt: attempts }));
                if (own.length > 0) await session.request("nackDeliveries", { parent, deliveries, release: true });
            }
        },
    };
}
