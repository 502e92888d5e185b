// The queues of one name in many rooms. Jobs are settled by single calls, so a room needs no session.

import { durationMs } from "@bufbuild/protobuf/wkt";

import { Closed } from "./errors.js";
import type { GetPoolResponse, PoolDelivery, PoolSettings as ApiSettings } from "./generated/api.js";
import { idOf, isAlias, roomPattern } from "./names.js";
import type { Consumer, Place, Source } from "./queue/source.js";
import { type Handler, type WorkOptions, Worker } from "./queue/worker.js";
import { present } from "./raw.js";
import type { Room, RoomContext } from "./room.js";
import { type Schema, duration, requireInteger } from "./values.js";
import { onAbort } from "./waiting.js";

/** Time that a stopped worker takes to look for what it still holds. */
const RELEASE_MS = 5000;
const MAX_COUNT = 1_000_000;

export interface PoolOptions<T> {
    /** A room's id, or a pattern such as `chat-*`. Default: all rooms of the token. */
    rooms?: string;
    schema?: Schema<T>;
}

/** The settings of a queue's name in all rooms of the project. A room's own settings take precedence. */
export interface PoolSettings {
    /** 0 for no limit. */
    maxAttempts?: number;
    backoffMs?: number;
    maxBackoffMs?: number;
    /** Number of jobs that all workers together may hold. Parked jobs do not count. */
    concurrency?: number;
    /** The same for each group of rooms, such as `Org:42` for the id `Org:42/Chat_7`. */
    perGroup?: number;
    /** Number of jobs that may start in any second. */
    perSecond?: number;
}

/** `null` removes a setting, and one that is left out stays as it is. */
export type PoolChanges = { [Name in keyof PoolSettings]?: PoolSettings[Name] | null };

export interface PoolContext extends Pick<RoomContext, "raw" | "dependents" | "onShutdown"> {
    closing: AbortSignal;
    /** Returns a room that connects at its first use. */
    room(id: string, uid: string): Room;
}

export class Pool<T> {
    readonly name: string;
    #ctx: PoolContext;
    #selection: { name: string; rooms: string };
    #schema?: Schema<T>;
    #hasWarned = false;
    /** The rooms in which workers have deliveries, by uid. */
    #places = new Map<string, { place: Place; deliveries: number; room?: Room }>();

    /** @internal */
    constructor(ctx: PoolContext, name: string, { rooms = "", schema }: PoolOptions<T>) {
        this.name = name;
        this.#ctx = ctx;
        this.#selection = { name: `pools/${name}`, rooms: roomPattern(rooms) };
        this.#schema = schema;
    }

    /** Like `Queue.work`, in all the rooms. Each transaction belongs to `job.room`, which is open while its job runs. */
    async work(handler: Handler<T>, options: WorkOptions = {}): Promise<void> {
        const source: Source = {
            ...this.#ctx,
            consume: (consumer) => {
                const stopped = new AbortController();
                this.#consume(consumer, stopped.signal).catch(
                    (error) => stopped.signal.aborted || consumer.ended(error),
                );
                return () => stopped.abort();
            },
            onClose: (listener) => onAbort(this.#ctx.closing, listener),
            release: (consumer) => this.#release(consumer),
        };
        await new Worker(source, this.#schema, handler, options).run();
    }

    /**
     * Returns the backlog, the `demand` for workers, and the age of its oldest item.
     * A shard that is down fails the call. With `partial`, the answer names it in `unreachable` instead.
     */
    describe({ partial = false }: { partial?: boolean } = {}): Promise<GetPoolResponse> {
        return this.#ctx.raw.getPool({ ...this.#selection, returnPartialSuccess: partial });
    }

    /** Changes the settings for all rooms, whatever `rooms` is, and returns them all. */
    async configure(changes: PoolChanges): Promise<PoolSettings> {
        const settings: Record<string, unknown> = {};
        const paths = [];
        for (const [name, value] of Object.entries(changes)) {
            if (value === undefined) continue;
            const field = name.replace(/Ms$/, "");
            if (value !== null)
                settings[field] = field === name ? requireInteger(name, value, 0, MAX_COUNT) : duration(value);
            paths.push(field.replace(/[A-Z]/g, "_$&").toLowerCase());
        }
        const request = { name: this.#selection.name, settings, updateMask: { paths } };
        return settingsOf(present((await this.#ctx.raw.configurePool(request)).settings));
    }

    async settings(): Promise<PoolSettings> {
        return settingsOf(present((await this.#ctx.raw.getPoolSettings({ name: this.#selection.name })).settings));
    }

    /** Removes all settings. */
    async reset(): Promise<void> {
        await this.#ctx.raw.deletePoolSettings({ name: this.#selection.name });
    }

    async #consume({ request, accept }: Consumer, signal: AbortSignal): Promise<never> {
        const responses = this.#ctx.raw.consumePool({ ...this.#selection, ...request }, { signal });
        let isPartial = false;
        for await (const { deliveries, unreachable } of responses) {
            signal.throwIfAborted();
            if (unreachable.length > 0 && !isPartial)
                console.warn(`${this.#selection.name} gets no items from ${unreachable.join(", ")} for now`);
            isPartial = unreachable.length > 0;
            accept(deliveries.map((one) => [this.#enter(one), present(one.delivery)]));
        }
        throw new Closed("the client is closed");
    }

    #enter(delivery: PoolDelivery): Place {
        const { roomUid } = delivery;
        const known = this.#places.get(roomUid);
        if (known) {
            known.deliveries++;
            return known.place;
        }
        const { raw } = this.#ctx;
        const parent = `rooms/${delivery.room}`;
        // The queue answers a repeated ack with ALREADY_ACKED, so a stored request id would only cost writes.
        const request = (name: "commit" | "ackDeliveries", value: never): Promise<unknown> =>
            raw[name](value, { withoutId: name === "ackDeliveries" });
        const place: Place = {
            parent,
            raw,
            queue: this.name,
            isPooled: true,
            path: `${parent}/queues/${this.name}`,
            // Without a stream, only the clock tells that a lease has ended in an outage.
            session: { roomUid, status: "connecting", request: request as Place["session"]["request"] },
            room: () => (entry.room ??= this.#open(delivery)),
            leave: () => {
                if (--entry.deliveries > 0) return;
                this.#places.delete(roomUid);
                void entry.room?.close();
            },
        };
        const entry = { place, deliveries: 1, room: undefined as Room | undefined };
        this.#places.set(roomUid, entry);
        return place;
    }

    #open(delivery: PoolDelivery): Room {
        if (!delivery.roomId && isAlias(delivery.room) && !this.#hasWarned) {
            this.#hasWarned = true;
            console.warn(`job.room.id is the derived name ${delivery.room}: the room was not created with its id`);
        }
        return this.#ctx.room(idOf(delivery.room, delivery.roomId), delivery.roomUid);
    }

    async #release(consumer: string): Promise<void> {
        const { raw } = this.#ctx;
        const options = { signal: AbortSignal.timeout(RELEASE_MS) };
        const release = ({ room, delivery }: PoolDelivery) =>
            raw.nackDeliveries(
                { parent: `rooms/${room}/queues/${this.name}`, deliveries: [present(delivery?.id)], release: true },
                options,
            );
        for await (const held of raw.consumePool({ ...this.#selection, consumer, heldOnly: true }, options))
            await Promise.allSettled(held.deliveries.map(release));
    }
}

/** @internal Returns only the settings that exist. */
export function settingsOf({
    maxAttempts,
    backoff,
    maxBackoff,
    concurrency,
    perGroup,
    perSecond,
}: ApiSettings): PoolSettings {
    const [backoffMs, maxBackoffMs] = [backoff, maxBackoff].map((time) => time && durationMs(time));
    const all = { maxAttempts, backoffMs, maxBackoffMs, concurrency, perGroup, perSecond };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
}
