// Renews and acknowledges a worker's deliveries, in batches.

import { durationMs } from "@bufbuild/protobuf/wkt";

import { type ConclaveError, LeaseLost } from "../errors.js";
import { type Delivery, type DeliveryId, AckDeliveriesResponse_Result as Result } from "../generated/api.js";
import { RoomNotFound } from "../generated/errors.js";
import { present } from "../raw.js";
import { duration } from "../values.js";
import { coalesced } from "../waiting.js";
import { MAX_BATCH_ITEMS } from "./send.js";
import type { Place } from "./source.js";

const MIN_LEASE_MS = 1000;
const CHECK_INTERVAL_MS = MIN_LEASE_MS / 10;

export class Lease {
    readonly id: DeliveryId;
    readonly key: string;
    /** The lease's end, by `performance.now`. */
    end: number;
    isRenewing = false;
    isDropped = false;
    lost?: ConclaveError;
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

    /** Made on first use, because a signal costs more than a short job. */
    get signal(): AbortSignal {
        this.#controller ??= new AbortController();
        if (this.lost) this.#controller.abort(this.lost);
        return this.#controller.signal;
    }

    lose(cause?: ConclaveError): ConclaveError {
        this.lost ??=
            cause ?? new LeaseLost("the job's lease has ended; if the handler blocks the event loop, raise `leaseMs`");
        this.#controller?.abort(this.lost);
        return this.lost;
    }
}

export class Leases {
    #byItem = new Map<string, Lease>();
    #acks: { lease: Lease; resolve(): void; reject(error: unknown): void }[] = [];
    #timer?: ReturnType<typeof setInterval>;

    /** Without `leaseMs`, the deliveries reveal the queue's own setting. */
    constructor(private leaseMs = MIN_LEASE_MS) {}

    /** Starts to renew a delivery. Returns nothing for one that a resumed stream repeats. */
    hold(place: Place, delivery: Delivery): Lease | undefined {
        const remainingMs = delivery.leaseRemaining ? durationMs(delivery.leaseRemaining) : 0;
        const lease = new Lease(place, delivery, remainingMs);
        const earlier = this.#byItem.get(lease.key);
        if (earlier && earlier.id.attempt >= lease.id.attempt) return undefined;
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
