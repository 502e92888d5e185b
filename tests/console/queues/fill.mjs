// Fills queues through the API.

export const range = (length, make = (index) => index) => Array.from({ length }, (_, index) => make(index));

export async function send(raw, parent, bodies, options = {}) {
    const items = bodies.map((body) => ({ body: Buffer.from(body), ...options }));
    while (items.length > 0) await raw.sendItems({ parent, items: items.splice(0, 128) });
}

/** Receives `count` items and nacks them. */
export async function fail(raw, parent, count, { consumer = "biller-1", ...nack }) {
    for (let left = count; left > 0;) {
        const { deliveries } = await raw.receiveItems({
            parent,
            consumer,
            maxItems: Math.min(left, 128),
            wait: { seconds: 5n },
        });
        await raw.nackDeliveries({ parent, deliveries: deliveries.map(({ id }) => id), ...nack });
        left -= deliveries.length;
    }
}

/** Turns bodies into dead letters of an otherwise empty queue. */
export async function reject(raw, parent, bodies, reason) {
    await send(raw, parent, bodies);
    await fail(raw, parent, bodies.length, { reject: true, reason });
}
