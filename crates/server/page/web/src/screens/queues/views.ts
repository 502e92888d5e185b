// The five lists of a queue's items, and their columns.

import { ItemState, type QueueItem } from "conclave-client/api";

import { type Time, preview, textOf } from "../../data";
import type { Column } from "../../ui";
import { formatMoment } from "./Causes";

/** Lists fetch only the start of each body. */
export const PREVIEW_BYTES = 200;

const name = (title: string, cell: (item: QueueItem) => string | undefined): Column<QueueItem> => ({
    title,
    cell,
    width: 112,
    wideOnly: true,
});
const time = (title: string, of: (item: QueueItem) => Time): Column<QueueItem> => ({
    title,
    cell: (item) => formatMoment(of(item)),
    width: 78,
    align: "right",
    className: "muted",
});
const sender = name("Sender", (item) => item.sender);
const sentAt = time("Sent at", (item) => item.sendTime);
export const readyAt = time("Ready at", (item) => item.readyTime);
const shared: Column<QueueItem>[] = [
    { title: "Item", cell: ({ item }) => `#${item}`, width: 62, className: "mono" },
    { title: "Body", cell: ({ content }) => content && previewOfStart(content.body), className: "mono muted" },
    {
        title: "Deliveries",
        cell: (item) => (item.deadLetter ?? item).attempts,
        width: 64,
        align: "right",
        wideOnly: true,
    },
];

export const VIEWS = [
    { id: "ready", label: "Ready", state: ItemState.READY, columns: [...shared, sender, sentAt] },
    {
        id: "leased",
        label: "Leased",
        state: ItemState.LEASED,
        columns: [
            ...shared,
            name("Consumer", (item) => item.consumer),
            time("Lease ends", (item) => item.leaseEndTime),
        ],
    },
    { id: "delayed", label: "Delayed", state: ItemState.DELAYED, columns: [...shared, sender, readyAt] },
    {
        id: "grouped",
        label: "Grouped",
        state: ItemState.GROUPED,
        columns: [...shared, name("Group", (item) => item.content?.group), sentAt],
    },
    {
        id: "dead",
        label: "Dead letters",
        state: ItemState.UNSPECIFIED,
        columns: [
            ...shared,
            name("Last consumer", (item) => item.deadLetter?.failures.at(-1)?.consumer),
            time("Failed at", (item) => item.deadLetter?.time),
        ],
    },
];

function previewOfStart(body: Uint8Array): string {
    if (body.length < PREVIEW_BYTES) return preview(body);
    // The cut may have split the last character.
    const text = textOf(
        body.subarray(
            0,
            body.findLastIndex((byte) => (byte & 0xc0) !== 0x80),
        ),
    );
    return preview(text ? `${text}…` : body);
}
