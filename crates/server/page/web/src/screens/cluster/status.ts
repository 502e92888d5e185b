// The cluster's status, kept current by WatchCluster.

import { ClusterSeverity, type ClusterStatus } from "conclave-client/api";
import { useEffect } from "react";

import { type Read, can, queries, raw, useRead } from "../../data";
import type { Tone } from "../../ui";

export const SEVERITY_TONES: Record<ClusterSeverity, Tone> = {
    [ClusterSeverity.UNSPECIFIED]: "neutral",
    [ClusterSeverity.OK]: "good",
    [ClusterSeverity.NOTICE]: "accent",
    [ClusterSeverity.WARNING]: "warn",
    [ClusterSeverity.CRITICAL]: "bad",
};

/** Each streamed status postpones the next read, so reads happen, and fail, only while the stream is silent. */
const SILENCE_MS = 2000;

/** Reads the status at an interval. Each interval has its own query, so that the sidebar's is apart from a page's. */
export function useStatus(everyMs: number, enabled = true): Read<ClusterStatus> {
    return useRead(["cluster", everyMs], async (signal) => (await raw.getCluster({}, { signal })).cluster!, {
        everyMs,
        enabled,
    });
}

/** Streams the status while the tab is visible, so that a forgotten tab costs the cluster nothing. */
export function useLiveStatus(): Read<ClusterStatus> {
    useEffect(() => {
        let stream = new AbortController();
        const restart = () => {
            stream.abort();
            stream = new AbortController();
            // The reads report any failure.
            if (!document.hidden && can("operator")) follow(stream.signal).catch(() => {});
        };
        restart();
        document.addEventListener("visibilitychange", restart);
        return () => {
            document.removeEventListener("visibilitychange", restart);
            stream.abort();
        };
    }, []);
    return useStatus(can("operator") ? SILENCE_MS : 0);
}

async function follow(signal: AbortSignal): Promise<void> {
    for await (const { cluster } of raw.watchCluster({}, { signal }))
        queries.setQueriesData({ queryKey: ["cluster"] }, cluster);
}

export function hostName(cluster: ClusterStatus, index: number | undefined): string {
    return cluster.hosts[index ?? -1]?.displayName ?? "–";
}

const MAX_SHARDS = 4096;

/** A group that only ever carries one shard goes by the number of that shard. */
export function groupName(number: number | undefined): string {
    return number === undefined ? "Metadata" : `${number < MAX_SHARDS ? "Shard" : "Group"} ${number}`;
}

export interface ViewProps {
    cluster: ClusterStatus;
    /** The time at which `cluster` arrived, if the gateway has failed to answer since; otherwise 0. */
    staleSince: number;
}
