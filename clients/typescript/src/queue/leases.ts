// Renews and acknowledges a worker's deliveries, in batches.

import { durationMs } from "@bufbuild/protobuf/wkt";

import { LeaseLost } from "../errors.js";
import { type Delivery, type DeliveryId, AckDeliveriesResponse_Result as Result } from "../generated/api.js";
import { present } from "../raw.js";
import type { Session } from "../session.js";
import { duration } from "../values.js";
import { coalesced } from "../waiting.js";
import { MAX_BATCH_ITEMS } from "./send.js";

const MIN_LEASE_MS = 1000;
const CHECK_INTERVAL_MS = MIN_LEASE_MS / 10;

export class Lease {
    readonly id: DeliveryId;
    /** The lease's end, by `performance.now`. */
    end: number;
    isRenewing = false;
    lost?: LeaseLost;
    #controller?: AbortController;

    constructor(
        readonly delivery: Delivery,
        remainingMs: number,
    ) {
        this.id = present(delivery.id);
        this.end = performance.now() + remainingMs;
    }

    /** Made on first use, because a signal costs more than a short job. */
    get signal(): AbortSignal {
        this.#controller ??= new AbortController();
        if (this.lost) this.#controller.abort(this.lost);
        return this.#controller.signal;
    }

    lose(): LeaseLost {
        this.lost ??= new LeaseLost("the job's lease has ended; if the handler blocks the event loop, raise `leaseMs`");
        this.#controller?.abort(this.lost);
        return this.lost;
    }
}

export class Leases {
    #byItem = new Map<bigint, Lease>();
    #acks: { lease: Lease; resolve(): void; reject(error: unknown): void }[] = [];
    #timer?: ReturnType<typeof setInterval>;

    /** Without `leaseMs`, the deliveries reveal the queue's own setting. */
    constructor(
        private readonly session: Session,
        private readonly parent: string,
        private leaseMs = MIN_LEASE_MS,
    ) {}

    /** Starts to renew a delivery. Returns nothing for one that a resumed stream repeats. */
    hold(delivery: Delivery): Lease | undefined {
        const remainingMs = delivery.leaseRemaining ? durationMs(delivery.leaseRemaining) : 0;
        const lease = new Lease(delivery, remainingMs);
        const earlier = this.#byItem.get(lease.id.item);
        if (earlier && earlier.id.attempt >= lease.id.attempt) return undefined;
        earlier?.lose();
        this.leaseMs = Math.max(this.leaseMs, remainingMs);
        this.#byItem.set(lease.id.item, lease);
        this.#timer ??= setInterval(() => this.#check(), CHECK_INTERVAL_MS);
        return lease;
    }

    drop(lease: Lease): void {
        if (this.#byItem.get(lease.id.item) === lease) this.#byItem.delete(lease.id.item);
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
        while (this.#acks.length > 0) {
            const batch = this.#acks.splice(0, MAX_BATCH_ITEMS);
            this.session
                .request("ackDeliveries", { parent: this.parent, deliveries: batch.map(({ lease }) => lease.id) })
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
            if (now > lease.end && this.session.status !== "connected") lease.lose();
            if (!lease.lost && !lease.isRenewing && lease.end - now < (this.leaseMs * 3) / 4) due.push(lease);
        }
        while (due.length > 0) void this.#renew(due.splice(0, MAX_BATCH_ITEMS), now + this.leaseMs);
        if (this.#byItem.size === 0) {
            clearInterval(this.#timer);
            this.#timer = undefined;
        }
    }

    async #renew(batch: Lease[], end: number): Promise<void> {
        for (const lease of batch) lease.isRenewing = true;
        const request = { parent: this.parent, deliveries: batch.map(({ id }) => id), lease: duration(this.leaseMs) };
        const reply = await this.session.request("extendLeases", request).catch(() => undefined);
        batch.forEach((lease, at) => {
            lease.isRenewing = false;
            const isHeld = this.#byItem.get(lease.id.item) === lease;
            if (reply?.results[at] === Result.ACKED) lease.end = end;
            else if (isHeld && (reply ? reply.results[at] === Result.STALE : performance.now() > lease.end))
                lease.lose();
        });
    }
}
