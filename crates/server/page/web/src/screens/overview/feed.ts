// The rows of the event list. A change in the room loads only the newer events, however many pages are open.

import type { ListedEvent } from "conclave-client/api";
import { useEffect, useMemo } from "react";

import { type LiveTopic, type RequestOf, raw, toMs, useRead } from "../../data";

/** A commit, a run of edits of one document, or any other single event. */
export interface EventRow {
    key: string;
    /** The revision at which the room shows all of the row's changes. */
    revision: bigint;
    newest: ListedEvent;
    /** The writes of a commit, oldest first. Any other row has only `newest`. */
    writes: ListedEvent[];
    edits: number;
}

type Request = Pick<RequestOf<"listEvents">, "parent" | "search" | "maxRevision" | "endTime" | "pageToken">;

export const STORED_TOPICS: LiveTopic[] = ["documents", "queues", "state", "messages", "files"];
const FIRST_PAGE = 100;
const PAGE = 1000;
/** Number of new rows after which the oldest ones are unloaded, so that an open tab does not grow for ever. */
const MAX_NEW_ROWS = 5000;
/** Longest pause within a run of edits. */
const EDIT_PAUSE_MS = 60_000;
const PARC_PRESENCE = "parc/presence/";
const PARC_AUDIT = /^parc-audit\/|^parc\/data\/audit$/;
const NO_ROWS: EventRow[] = [];

/** Converts whole milliseconds to a `Timestamp` or a `Duration`. */
export const protoTime = (ms: number) => ({ seconds: BigInt(Math.floor(ms / 1000)), nanos: (ms % 1000) * 1e6 });

/** True if the row only has heartbeats, read marks and statuses of parc's agents, which parc writes once a second. */
export function isHeartbeat({ writes }: EventRow): boolean {
    const keys = writes.map(({ kind }) => (kind.case === "entryChange" ? kind.value.key : ""));
    const others = keys.filter((key) => !key.startsWith(PARC_PRESENCE));
    // The action `_heartbeat` also writes a row of parc's audit log.
    return others.length < keys.length && others.every((key) => PARC_AUDIT.test(key));
}

export function useFeed(parent: string, search: string, from: { time?: number; revision?: bigint; isPaused: boolean }) {
    const key = ["events", parent, search, from.time, from.revision];
    const feed = useMemo(() => {
        const endTime = from.time ? protoTime(from.time + 1) : undefined;
        return new Feed({ parent, search, endTime, maxRevision: from.revision });
    }, key);
    const live = from.time || from.revision || from.isPaused ? undefined : STORED_TOPICS;
    const read = useRead(key, async (signal) => ({ ...(await feed.read(signal)), start: key.join() }), {
        live,
        keep: true,
    });
    useEffect(() => {
        if (live && read.data) void read.refetch();
    }, [from.isPaused]);
    const loadMore = () => {
        if (feed.wantsOlder || read.isPlaceholderData) return;
        feed.wantsOlder = true;
        void read.refetch();
    };
    return { ...read, ...read.data, rows: read.data?.rows ?? NO_ROWS, loadMore };
}

class Feed {
    wantsOlder = false;
    #request: Request;
    #rows = NO_ROWS;
    #maxRows = MAX_NEW_ROWS;
    #readTo?: bigint;
    /** The place at which older events continue. */
    #older?: Request;

    constructor(request: Request) {
        this.#request = request;
    }

    async read(signal: AbortSignal): Promise<{ rows: EventRow[]; hasMore: boolean }> {
        await this.#readNewer(signal);
        if (this.wantsOlder && this.#older) await this.#readOlder(signal);
        this.wantsOlder = false;
        return { rows: this.#rows, hasMore: Boolean(this.#older) };
    }

    async #readNewer(signal: AbortSignal): Promise<void> {
        const afterRevision = this.#readTo;
        const pageSize = afterRevision ? PAGE : FIRST_PAGE;
        const page = await raw.listEvents({ ...this.#request, afterRevision, pageSize }, { signal });
        signal.throwIfAborted();
        this.#readTo = page.revision;
        if (page.nextPageToken) {
            // The page does not reach the loaded rows, so the list begins anew.
            this.#rows = NO_ROWS;
            this.#older = { pageToken: page.nextPageToken };
        }
        if (page.events.length === 0) return;
        this.#rows = rowsOf(page.events, this.#rows[0]).concat(this.#rows.slice(1));
        const [unloaded] = this.#rows.splice(this.#maxRows);
        if (unloaded) this.#older = { maxRevision: unloaded.revision };
    }

    async #readOlder(signal: AbortSignal): Promise<void> {
        const page = await raw.listEvents({ ...this.#request, ...this.#older, pageSize: PAGE }, { signal });
        signal.throwIfAborted();
        this.#rows = this.#rows.concat(rowsOf(page.events));
        this.#maxRows = this.#rows.length + MAX_NEW_ROWS;
        this.#older = page.nextPageToken ? { pageToken: page.nextPageToken } : undefined;
    }
}

/** Groups events, newest first. The result ends with `before`, the preceding row, which the events may continue. */
function rowsOf(events: ListedEvent[], before?: EventRow): EventRow[] {
    const rows = before ? [{ ...before }] : [];
    for (const event of events.toReversed()) {
        const last = rows.at(-1);
        const revision = event.commitRevision || event.revision;
        if (last?.revision === revision) {
            last.writes.push(event);
        } else if (last && continuesEdit(last.newest, event)) {
            Object.assign(last, { revision, newest: event, writes: [event], edits: last.edits + 1 });
        } else {
            rows.push({ key: String(revision), revision, newest: event, writes: [event], edits: 1 });
        }
    }
    return rows.toReversed();
}

function continuesEdit(earlier: ListedEvent, later: ListedEvent): boolean {
    return (
        earlier.kind.case === "documentUpdate" &&
        later.kind.case === "documentUpdate" &&
        earlier.kind.value.document === later.kind.value.document &&
        earlier.participant === later.participant &&
        !(earlier.commitRevision || later.commitRevision) &&
        toMs(later.time) - toMs(earlier.time) < EDIT_PAUSE_MS
    );
}
