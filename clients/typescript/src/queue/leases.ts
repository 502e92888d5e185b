// Renews and acknowledges a worker's deliveries, in batches.

import { durationMs } from "@bufbuild/protobuf/wkt";

import { LeaseLost } from "../errors.js";
import { type Delivery, type DeliveryId, AckDeliveriesResponse_Result as Result } from "../generated/api.js";
import { RoomNotFound } from "../generated/errors.js";
import { present } from "../raw.js";
import { duration } from "../values.js";
import { coalesced } from "../waiting.js";
import { MAX_BATCH_ITEMS } from "./send.js";
import type { Place } from "./source.js";

const MIN_LEASE_MS = 1000;
const CHECK_INTERVAL_MS = MIN_LEASE_MS / 10;
/** The pause after a first failure. It doubles up to the queue's `maxBackoff`, which is at most 12 hours. */
const FIRST_RETRY_MS = 1000;
const MAX_DOUBLINGS = 16;
/** Least number of finished deliveries that are remembered: several times the largest window. */
const REMEMBERED = 4096;

export interface Nack {
    release?: boolean;
    reject?: boolean;
    spare?: boolean;
    reason?: string;
    delayMs?: number;
}

export class Lease {
    readonly id: DeliveryId;
    readonly key: string;
    /** The lease's end, by `performance.now`. */
    end: number;
    isRenewing = false;
    isDropped = false;
    lost?: Error;
    #controller?: AbortController;

    constructor(
        readonly place: Place,
        readonly delivery: Delivery,
        remainingMs: number,
    ) {
        this.id = present(delivery.id);
        this.key = `${place.parent}/${this.id.item}`;
        this.end = performance.now() + remainingMs;
    }

    /** Differs for each delivery, also after a queue or a room was deleted and created again. */
    get identity(): string {
        return `${this.place.session.roomUid}/${this.delivery.revision}/${this.id.item}/${this.id.attempt}`;
    }

    get jobKey(): string {
        return `${this.delivery.originRoomUid || this.place.session.roomUid}/${this.place.queue}/${this.id.item}`;
    }

    get tries(): number {
        return this.id.attempt - this.delivery.uncountedAttempts;
    }

    /** Made on first use, because a signal costs more than a short job. */
    get signal(): AbortSignal {
        this.#controller ??= new AbortController();
        if (this.lost) this.#controller.abort(this.lost);
        return this.#controller.signal;
    }

    lose(cause?: Error): Error {
        this.lost ??=
            cause ?? new LeaseLost("the job's lease has ended; if the handler blocks the event loop, raise `leaseMs`");
        this.#controller?.abort(this.lost);
        return this.lost;
    }
}

export class Leases {
    #byItem = new Map<string, Lease>();
    #acks: { lease: Lease; resolve(): void; reject(error: unknown): void }[] = [];
    /** A resumed stream may repeat a delivery just after its end. The newer of the two sets comes first. */
    #finished: [Set<string>, Set<string>] = [new Set(), new Set()];
    #timer?: ReturnType<typeof setInterval>;

    /** Without `leaseMs`, the deliveries reveal the queue's own setting. */
    constructor(private leaseMs = MIN_LEASE_MS) {}

    /** Starts to renew a delivery. Returns nothing for one that a resumed stream repeats. */
    hold(place: Place, delivery: Delivery): Lease | undefined {
        const remainingMs = delivery.leaseRemaining ? durationMs(delivery.leaseRemaining) : 0;
        const lease = new Lease(place, delivery, remainingMs);
        const earlier = this.#byItem.get(lease.key);
        if (earlier && earlier.id.attempt >= lease.id.attempt) return undefined;
        if (this.#finished.some((set) => set.size > 0 && set.has(lease.identity))) return undefined;
        earlier?.lose();
        this.leaseMs = Math.max(this.leaseMs, remainingMs);
        this.#byItem.set(lease.key, lease);
        this.#timer ??= setInterval(() => this.#check(), CHECK_INTERVAL_MS);
        return lease;
    }

    drop(lease: Lease): void {
        if (!lease.isDropped) lease.place.leave?.();
        lease.isDropped = true;
        if (this.#byItem.get(lease.key) === lease) this.#byItem.delete(lease.key);
    }

    /** Notes that a delivery was ended by a call that has no order with the stream of deliveries. */
    finish(lease: Lease): void {
        const [newer] = this.#finished;
        if (newer.add(lease.identity).size === REMEMBERED) this.#finished = [new Set(), newer];
    }

    held(): Lease[] {
        return [...this.#byItem.values()];
    }

    loseAll(): void {
        for (const lease of this.#byItem.values()) lease.lose();
        this.#byItem.clear();
    }

    ack(lease: Lease): Promise<void> {
        this.#ackSoon();
        return new Promise((resolve, reject) => this.#acks.push({ lease, resolve, reject }));
    }

    /** A nack may fail without harm, because the lease then expires. */
    async nack(lease: Lease, { delayMs, ...how }: Nack): Promise<void> {
        this.drop(lease);
        const pauseMs = FIRST_RETRY_MS * 2 ** Math.min(lease.tries - 1, MAX_DOUBLINGS);
        const delays = { delay: duration(delayMs), defaultDelay: duration(pauseMs * (0.75 + Math.random() / 2)) };
        const request = { parent: lease.place.path, deliveries: [lease.id], ...delays, ...how };
        await lease.place.session.request("nackDeliveries", request).catch(() => {});
    }

    #ackSoon = coalesced(() => {
        for (const [place, batch] of byPlace(this.#acks.splice(0), ({ lease }) => lease.place)) {
            place.session
                .request("ackDeliveries", { parent: place.path, deliveries: batch.map(({ lease }) => lease.id) })
                .then(
                    ({ results }) =>
                        batch.forEach((ack, at) =>
                            results[at] === Result.STALE ? ack.reject(ack.lease.lose()) : ack.resolve(),
                        ),
                    (error) => batch.forEach((ack) => ack.reject(error)),
                );
        }
    });

    #check(): void {
        const now = performance.now();
        const due = [];
        for (const lease of this.#byItem.values()) {
            // While the session is connected, the answer to the renewal decides.
            if (now > lease.end && lease.place.session.status !== "connected") lease.lose();
            if (!lease.lost && !lease.isRenewing && lease.end - now < (this.leaseMs * 3) / 4) due.push(lease);
        }
        for (const [place, batch] of byPlace(due, (lease) => lease.place))
            void this.#renew(place, batch, now + this.leaseMs);
        if (this.#byItem.size === 0) {
            clearInterval(this.#timer);
            this.#timer = undefined;
        }
    }

    async #renew(place: Place, batch: Lease[], end: number): Promise<void> {
        for (const lease of batch) lease.isRenewing = true;
        const request = { parent: place.path, deliveries: batch.map(({ id }) => id), lease: duration(this.leaseMs) };
        const reply = await place.session.request("extendLeases", request).catch((error: unknown) => {
            if (error instanceof RoomNotFound) for (const lease of batch) lease.lose();
            return undefined;
        });
        batch.forEach((lease, at) => {
            lease.isRenewing = false;
            const isHeld = this.#byItem.get(lease.key) === lease;
            if (reply?.results[at] === Result.ACKED) lease.end = end;
            else if (isHeld && (reply ? reply.results[at] === Result.STALE : performance.now() > lease.end))
                lease.lose();
        });
    }
}

/** Yields batches that each fit one request. */
function* byPlace<T>(all: T[], placeOf: (one: T) => Place): Generator<[Place, T[]]> {
    const groups = new Map<Place, T[]>();
    for (const one of all) {
        if (!groups.get(placeOf(one))?.push(one)) groups.set(placeOf(one), [one]);
    }
    for (const [place, group] of groups) {
        while (group.length > 0) yield [place, group.splice(0, MAX_BATCH_ITEMS)];
    }
}
