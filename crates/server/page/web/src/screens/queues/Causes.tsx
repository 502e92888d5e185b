// Dead letters, grouped by the cause of their last failure.

import { pages } from "conclave-client";
import type { DeadLetterCause } from "conclave-client/api";
import { useEffect } from "react";

import {
    type RequestOf,
    type Time,
    formatClock,
    formatDate,
    formatMinute,
    formatNumber,
    raw,
    useRead,
} from "../../data";

/** Counting stops after this many pages, so that a huge queue costs no more than a large one. */
const MAX_PAGES = 4;
const MAX_SHOWN = 30;
const KINDS: Record<string, string> = { nacked: "Nacked", rejected: "Rejected", "lease-ended": "Lease expired" };

/** `version` changes with the dead letters. The traffic of other queues does not start another count. */
export function useCauses(request: RequestOf<"countDeadLetters">, version: string, enabled: boolean) {
    const count = async (signal: AbortSignal) => {
        const causes = new Map<string, DeadLetterCause>();
        let pageCount = 0;
        let isPartial = false;
        for await (const page of pages(raw.countDeadLetters, request, { signal })) {
            for (const older of page.causes) {
                const newer = causes.get(older.cause) ?? { ...older, count: 0n };
                const consumer = newer.consumer === older.consumer ? newer.consumer : "";
                causes.set(older.cause, {
                    ...newer,
                    consumer,
                    count: newer.count + older.count,
                    firstTime: older.firstTime,
                });
            }
            isPartial = page.nextPageToken !== "";
            if (++pageCount === MAX_PAGES) break;
        }
        return { causes: [...causes.values()].sort((a, b) => Number(b.count - a.count)), isPartial, version };
    };
    const read = useRead(["causes", request], count, { enabled });
    const { data, refetch } = read;
    const isOutdated = enabled && data !== undefined && data.version !== version;
    useEffect(() => void (isOutdated && refetch()), [isOutdated, data]);
    return enabled ? data : undefined;
}

/** Counts the dead letters of one source in a queue that holds `size` items of several. */
export function useOwnDeadCount(
    parent: string,
    sourceQueue: string,
    size: bigint,
    isShared: boolean,
): string | undefined {
    const isAsked = isShared && size > 0n;
    const counted = useCauses({ parent, sourceQueue }, String(size), isAsked);
    if (!isAsked) return formatNumber(size);
    const count = counted?.causes.reduce((sum, { count }) => sum + count, 0n);
    return counted && formatNumber(count) + (counted.isPartial ? "+" : "");
}

interface Props {
    causes: DeadLetterCause[];
    isPartial: boolean;
    value: string;
    onChange(cause: string): void;
}

export function Causes({ causes, isPartial, value, onChange }: Props) {
    return (
        <div className="queues-causes" role="group" aria-label="Causes">
            {causes.slice(0, MAX_SHOWN).map(({ cause, count, firstTime, lastTime, consumer }) => {
                const [kind = "", reason] = cause.split(/:(.*)/s);
                const [first, last] = [firstTime, lastTime].map((time) => formatMoment(time, formatMinute));
                const where = consumer && `${count > 1n ? "All on" : "On"} ${consumer}`;
                const notes = [
                    reason ? KINDS[kind] : where,
                    first === last ? `last at ${last}` : `${first} to ${last}`,
                ];
                return (
                    <button
                        key={cause}
                        type="button"
                        title={reason}
                        aria-pressed={cause === value}
                        onClick={() => onChange(cause === value ? "" : cause)}
                    >
                        <strong>{reason ?? KINDS[kind]}</strong>
                        <b>
                            {formatNumber(count)}
                            {isPartial && "+"}
                        </b>
                        <span className="muted small clip">{notes.filter(Boolean).join(" · ")}</span>
                    </button>
                );
            })}
        </div>
    );
}

/** Returns the time of day for today, and otherwise the date. */
export function formatMoment(time: Time, today = formatClock): string {
    return formatDate(time) === formatDate(Date.now()) ? today(time) : formatDate(time);
}
