// Keeps a copy of some entries up to date.
//
// Changes wait by key until the reader asks for the next value. The copy therefore stands still while the reader uses
// it, and a slow reader needs memory for the entries only, however often they change.

import type { Entry, Event } from "../generated/api.js";
import type { Session } from "../session.js";
import { Condition } from "../waiting.js";
import { Ordered } from "./ordered.js";

export async function* watchEntries<T>(
    session: Session,
    selector: { prefix: string } | { key: string },
    convert: (entry: Entry) => T,
    signal: AbortSignal,
): AsyncGenerator<ReadonlyMap<string, T>, never> {
    const ordered = new Ordered<T>();
    const copy = ordered.map;
    const changes = new Map<string, Entry | undefined>();
    const changed = new Condition();
    let snapshot: Entry[][] = [];
    let hasNews = false;

    const record = ({ kind }: Event) => {
        if (kind.case === "entryChange") {
            const { key, entry } = kind.value;
            if (entry || copy.has(key)) changes.set(key, entry);
            else changes.delete(key);
            hasNews = true;
        } else if (kind.case === "entrySnapshot") {
            if (kind.value.part === 0) snapshot = [];
            snapshot.push(kind.value.entries);
            if (kind.value.more) return;
            changes.clear();
            for (const key of copy.keys()) changes.set(key, undefined);
            for (const entry of snapshot.splice(0).flat()) changes.set(entry.key, entry);
            hasNews = true;
        }
    };
    const unsubscribe = session.subscribe({
        request: (afterRevision) => ({ resource: `${session.room}/state`, afterRevision, ...selector }),
        // A batch holds whole commits.
        events(events) {
            events.forEach(record);
            changed.notify();
        },
        ended: (error) => changed.fail(error),
    });
    try {
        for (;;) {
            await changed.until(() => hasNews, signal);
            for (const [key, entry] of changes) {
                if (entry) ordered.set(key, convert(entry));
                else copy.delete(key);
            }
            changes.clear();
            ordered.settle();
            hasNews = false;
            yield copy;
        }
    } finally {
        unsubscribe();
    }
}
