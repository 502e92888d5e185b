// Puts an event into words.

import {
    DocumentChange_Kind,
    EntryChange_Kind,
    type EntryChangeSummary,
    type Excerpt,
    FileChange_Kind,
    type ListedEvent,
    type QueueWrite,
    QueueWrite_Kind,
} from "conclave-client/api";
import type { ReactNode } from "react";

import { type LiveTopic, type Time, formatBytes, paths, plural, preview, textOf, toMs } from "../../data";
import { ValueChange } from "../../ui";

export interface Wording {
    topic: LiveTopic;
    verb: string;
    subject: string;
    /** Address of the subject. */
    to: string;
    /** Follows the subject. */
    note?: ReactNode;
    /** Replaces verb, subject and note in a row of its own. */
    sentence?: ReactNode;
}

const QUEUE_VERBS: Partial<Record<QueueWrite_Kind, [string, string]>> = {
    [QueueWrite_Kind.SENT]: ["Sent", "to"],
    [QueueWrite_Kind.ACKED]: ["Acknowledged", "of"],
    [QueueWrite_Kind.NACKED]: ["Failed", "of"],
    [QueueWrite_Kind.REJECTED]: ["Rejected", "of"],
    [QueueWrite_Kind.RELEASED]: ["Released", "of"],
    [QueueWrite_Kind.CANCELLED]: ["Cancelled", "of"],
    [QueueWrite_Kind.MOVED]: ["Moved", "out of"],
    [QueueWrite_Kind.PURGED]: ["Purged", "from"],
};
/** Longest value within a sentence. */
const VALUE_LENGTH = 32;
const DAY = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/** "Jan 31". */
export function formatDay(time: Time): string {
    return DAY.format(toMs(time));
}

export function wordingOf({ kind }: ListedEvent, room: string, edits = 1): Wording {
    const ofPath = (topic: LiveTopic, verb: string, subject: string, moved = ""): Wording => ({
        topic,
        verb,
        subject,
        to: paths.room(room, topic, { path: moved || subject }),
        note: moved && `to ${moved}`,
        sentence: moved && (
            <>
                {verb} <b>{subject}</b> to <b>{moved}</b>
            </>
        ),
    });
    switch (kind.case) {
        case "entryChange":
            return ofEntry(kind.value, room);
        case "queueWrite":
            return ofQueue(kind.value, room);
        case "message": {
            const text = spokenText(excerptText(kind.value.body) ?? "");
            const sentence = /^[^{[]/.test(text) && `“${preview(text, 200)}”`;
            return {
                topic: "messages",
                verb: "Posted",
                subject: kind.value.type || "a message",
                to: paths.room(room, "messages"),
                note: text,
                sentence,
            };
        }
        case "documentUpdate":
            return { ...ofPath("documents", "Edited", kind.value.document), note: plural(edits, "update") };
        case "documentChange": {
            const { document, newDocument } = kind.value;
            const verb = kind.value.kind === DocumentChange_Kind.CREATED ? "Created" : "Deleted";
            return ofPath("documents", newDocument ? "Renamed" : verb, document, newDocument);
        }
        case "fileChange": {
            const { path, newPath, sizeBytes } = kind.value;
            if (newPath) return ofPath("files", "Moved", path, newPath);
            const verb = kind.value.kind === FileChange_Kind.WRITTEN ? "Wrote" : "Deleted";
            return { ...ofPath("files", verb, path), note: formatBytes(sizeBytes) };
        }
        default:
            return { topic: "state", verb: "Changed", subject: room, to: paths.room(room) };
    }
}

function ofEntry({ kind, key, value, previousValue, created }: EntryChangeSummary, room: string): Wording {
    const before = excerptText(previousValue);
    const after = excerptText(value);
    const removal = kind === EntryChange_Kind.EXPIRED ? "Expired" : "Deleted";
    const verb = after === undefined ? removal : created ? "Set" : "Changed";
    const short = (text: string) => preview(text, VALUE_LENGTH) || "an empty value";
    return {
        topic: "state",
        verb,
        subject: key,
        to: paths.room(room, "state", { key }),
        note: (
            <span className="inline">
                <ValueChange before={before} after={after} />
                {!created && before === undefined && <span className="overview-unknown">old value no longer kept</span>}
            </span>
        ),
        sentence: (
            <>
                {verb} <b>{key}</b>
                {before !== undefined && `${after === undefined ? ", which was" : " from"} ${short(before)}`}
                {after !== undefined && ` to ${short(after)}`}
            </>
        ),
    };
}

function ofQueue({ kind, queue, itemCount, firstItem, attempt, sizeBytes }: QueueWrite, room: string): Wording {
    const [verb, preposition] = QUEUE_VERBS[kind] ?? ["Changed", "of"];
    const items = plural(itemCount, "item");
    const notes = [itemCount > 1 && items, attempt && `attempt ${attempt}`, sizeBytes && formatBytes(sizeBytes)];
    return {
        topic: "queues",
        verb,
        subject: firstItem ? `${queue} #${firstItem}` : queue,
        to: paths.queue(room, queue),
        note: notes.filter(Boolean).join(", "),
        sentence: (
            <>
                {verb} {items} {preposition} <b>{queue}</b>
                {attempt > 1 && <span className="muted"> · attempt {attempt}</span>}
            </>
        ),
    };
}

function excerptText(excerpt: Excerpt | undefined): string | undefined {
    if (!excerpt) return undefined;
    const { head, sizeBytes } = excerpt;
    const isCut = sizeBytes > head.length;
    // The cut may have split a character.
    const text = textOf(
        isCut
            ? head.subarray(
                  0,
                  head.findLastIndex((byte) => byte >> 6 !== 2),
              )
            : head,
    );
    return text === undefined ? `${formatBytes(sizeBytes)} of binary data` : text + (isCut ? "…" : "");
}

/** Unwraps a JSON string, and the field `text` that chat messages commonly have. */
function spokenText(body: string): string {
    try {
        const parsed = JSON.parse(body) as { text?: unknown };
        const text = parsed.text ?? parsed;
        return typeof text === "string" ? text : body;
    } catch {
        return body;
    }
}
