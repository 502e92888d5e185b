// Reads of the API. A read that fails keeps its last data, and is repeated until it succeeds.

import {
    type Query,
    QueryCache,
    QueryClient,
    keepPreviousData,
    useInfiniteQuery,
    useQuery,
} from "@tanstack/react-query";
import { ConclaveError, type Raw } from "conclave-client";
import { createContext, useContext, useEffect, useMemo, useState } from "react";

import { isRefusal, raw, refusal, signedIn } from "./session";

export type LiveTopic = "documents" | "messages" | "queues" | "participants" | "state" | "files";

/** The parts of a cluster that can be away while its rooms work, by the reason of their error. */
export const SERVICES = {
    TABLES_UNAVAILABLE: {
        title: "No table server answers",
        remedy: "Start “conclave tables” with the program conclave-tables beside it, or read its log.",
    },
    ENGINE_UNAVAILABLE: {
        title: "The container engine does not answer",
        remedy: "Start the engine, or check the option containers.backend.",
    },
    OBJECT_STORE_UNAVAILABLE: {
        title: "The object store does not answer",
        remedy: "Check the store, and the option cluster.object_store.",
    },
};

export interface ReadOptions {
    /** Reads again after each change of these topics in the open room. */
    live?: LiveTopic[];
    /** Reads again at this interval, while the tab is visible. */
    everyMs?: number;
    enabled?: boolean;
    /** Shows the previous request's data until the new data arrives. For filters and time ranges. */
    keep?: boolean;
    /** The service that answers. A gateway waits long for it, so a late read reports this error while it goes on. */
    service?: keyof typeof SERVICES;
}

export interface Read<T> {
    data: T | undefined;
    error: Error | null;
    isLoading: boolean;
    isPlaceholderData?: boolean;
    dataUpdatedAt: number;
    refetch(): Promise<unknown>;
}

export interface Pages<Row, Page = unknown> extends Read<Page[]> {
    rows: Row[];
    hasMore: boolean;
    isFetching: boolean;
    loadMore(): void;
}

export type MaybePages = Read<unknown> & Partial<Pick<Pages<unknown>, "hasMore" | "loadMore" | "isFetching">>;

export type RequestOf<M extends keyof Raw> = Parameters<Raw[M]>[0];
export type ResponseOf<M extends keyof Raw> = Awaited<ReturnType<Raw[M]>>;

const AFTER_OUTAGE_MS = 2000;
/** Covers the change from one table server to another. */
const LATE_MS = 4000;
const TRANSIENT = ["UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "CANCELLED", "INTERNAL", "UNKNOWN"];

/** True in the sidebar, whose failed reads do not mark the page as stale. */
export const AsideContext = createContext(false);

export const queries = new QueryClient({
    queryCache: new QueryCache({ onError: noteRefusal }),
    defaultOptions: {
        queries: {
            // The library retries. A cluster on loopback also answers while the browser is offline.
            retry: false,
            networkMode: "always",
            gcTime: 60_000,
            structuralSharing: false,
            queryKeyHashFn: (key) => JSON.stringify(key, (_, part) => (typeof part === "bigint" ? `${part}` : part)),
        },
    },
});

const failures = new WeakMap<Query, Error>();
const lateTimers = new WeakMap<Query, ReturnType<typeof setTimeout>>();
queries.getQueryCache().subscribe((event) => {
    const query = event.query as Query;
    const step = event.type === "updated" ? event.action.type : event.type;
    const reason = query.meta?.service as string | undefined;
    const fail = (
        error: Error = new ConclaveError("it is stopped, starting or busy", { code: "UNAVAILABLE", reason }),
    ) => {
        failures.set(query, error);
        query.setState({ error, status: "error" });
    };
    if (step === "success" || step === "observerRemoved") failures.delete(query);
    if (step === "error") {
        // With this reason, a gateway gives up waiting for the service.
        const isAbandoned = reason && (query.state.error as ConclaveError).reason === "OUTCOME_UNKNOWN";
        fail(isAbandoned ? undefined : query.state.error!);
    }
    if (step !== "fetch") return;
    // The cache forgets the error of a read without data at each attempt, which would show "Loading…" again.
    if (failures.has(query)) fail(failures.get(query));
    clearTimeout(lateTimers.get(query));
    const check = () => query.state.fetchStatus === "fetching" && !query.state.error && fail();
    if (reason) lateTimers.set(query, setTimeout(check, LATE_MS));
});

// Another person or project must not see the cached data. The same person keeps the screen, with its drafts.
let reader = "";
signedIn.subscribe(() => {
    const next = `${signedIn.value?.project} ${signedIn.value?.participant}`;
    if (next === reader) void refresh();
    else queries.clear();
    reader = next;
});

/** Calls a method that only reads, such as `useCall("listQueues", { parent }, { live: ["queues"] })`. */
export function useCall<M extends keyof Raw>(
    method: M,
    request: RequestOf<M>,
    options?: ReadOptions,
): Read<ResponseOf<M>> {
    return useRead([method, request], (signal) => call(method, request, signal), options);
}

/** Runs any read. `key` names the read and all its inputs. The result must not be `undefined`. */
export function useRead<T>(
    key: unknown[],
    read: (signal: AbortSignal) => Promise<T>,
    options: ReadOptions = {},
): Read<T> {
    return useQuery<T>({ queryKey: key, queryFn: ({ signal }) => read(signal), ...useSettings(options) });
}

/** Calls a method that has `pageToken`. A `Table` loads further pages as it scrolls. */
export function usePages<M extends keyof Raw, Row>(
    method: M,
    request: RequestOf<M>,
    rowsOf: (page: ResponseOf<M>) => Row[],
    options?: ReadOptions,
): Pages<Row, ResponseOf<M>> {
    const read = (pageToken: string, signal: AbortSignal) => call(method, { ...request, pageToken }, signal);
    return usePagedRead([method, request], read, rowsOf, options);
}

/** Runs any read whose result has `nextPageToken`. `rowsOf` must depend only on the page. */
export function usePagedRead<Page, Row>(
    key: unknown[],
    read: (pageToken: string, signal: AbortSignal) => Promise<Page>,
    rowsOf: (page: Page) => Row[],
    options: ReadOptions = {},
): Pages<Row, Page> {
    const query = useInfiniteQuery({
        queryKey: [...key, "pages"],
        queryFn: ({ pageParam, signal }) => read(pageParam, signal),
        initialPageParam: "",
        getNextPageParam: (page: Page) => (page as { nextPageToken?: string }).nextPageToken || undefined,
        ...useSettings(options),
    });
    const data = query.data?.pages;
    const rows = useMemo(() => data?.flatMap((page) => rowsOf(page)) ?? [], [data]);
    const loadMore = () => void query.fetchNextPage({ cancelRefetch: false });
    return { ...query, data, rows, hasMore: query.hasNextPage, loadMore };
}

/** Loads further pages while they are wanted. */
export function useNextPage(read: MaybePages | undefined, isWanted: boolean): void {
    const isDue = isWanted && read?.hasMore && !read.isFetching && !read.error;
    useEffect(() => {
        if (isDue) read.loadMore?.();
    }, [isDue, read?.data]);
}

/** Repeats all reads on the screen, or those whose key starts with `key`. */
export function refresh(...key: unknown[]): Promise<void> {
    return queries.invalidateQueries({ queryKey: key });
}

/** Returns `value` once it has stopped changing. */
export function useDebounced<T>(value: T, delayMs = 200): T {
    const [settled, setSettled] = useState(value);
    useEffect(() => {
        const timer = setTimeout(() => setSettled(value), delayMs);
        return () => clearTimeout(timer);
    }, [value, delayMs]);
    return settled;
}

/** True if the same call may succeed later. `fetch` reports a lost connection as a `TypeError`. */
export function isOutage(error: unknown): boolean {
    return error instanceof ConclaveError ? TRANSIENT.includes(error.code) : error instanceof TypeError;
}

/** Returns the service whose absence has caused an error. */
export function absentService(error: unknown): { title: string; remedy: string } | undefined {
    return SERVICES[(error as ConclaveError | null)?.reason as keyof typeof SERVICES];
}

/** Calls `listener` after each change of any read. */
export function onReadChange(listener: () => void): () => void {
    return queries.getQueryCache().subscribe(() => queueMicrotask(listener));
}

/** Asks for a new sign-in if the refused credential is the tab's own, and not one that a screen has tried out. */
export function noteRefusal(error: unknown): void {
    if (!isRefusal(error) || !signedIn.value || refusal.value) return;
    raw.getCaller({}).catch((own: unknown) => isRefusal(own) && refusal.set(own));
}

function call<M extends keyof Raw>(method: M, request: unknown, signal: AbortSignal): Promise<ResponseOf<M>> {
    return (raw[method] as (request: unknown, options: object) => never)(request, { signal });
}

function useSettings({ live, everyMs, enabled = true, keep, service }: ReadOptions) {
    return {
        enabled,
        meta: { live, service, isAside: useContext(AsideContext) },
        placeholderData: keep ? keepPreviousData : undefined,
        refetchInterval: ({ state }: { state: { error: Error | null } }) =>
            isOutage(state.error) ? AFTER_OUTAGE_MS : (everyMs ?? false),
    };
}
