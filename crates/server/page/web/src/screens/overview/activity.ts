// The numbers behind the time line.

import { type CountEventsResponse, type QueueSample, Topic } from "conclave-client/api";
import { useState } from "react";

import { type LiveTopic, raw, toMs, useCall, useParam, useRead, useRoom } from "../../data";
import { STORED_TOPICS, protoTime } from "./feed";

export interface Lane {
    topic: LiveTopic;
    counts: number[];
    failures: number[];
    /** Events up to this time may be missing from the list or from the counts; 0 if none is. */
    gapEnd: number;
    gapLabel: string;
}

export interface Activity {
    start: number;
    stepMs: number;
    steps: number;
    now: number;
    lanes: Lane[];
}

const STEPS = 120;
export const RANGES = [
    { id: "5m", label: "5 min", ms: 300_000 },
    { id: "1h", label: "1 h", ms: 3_600_000 },
    { id: "24h", label: "24 h", ms: 86_400_000 },
    { id: "all", label: "All", ms: 0 },
];
/** A count of more events than this is repeated at an interval, and not after each change. */
const MAX_LIVE_EVENTS = 5000;
const BUSY_INTERVAL_MS = 5000;
const IDLE_INTERVAL_MS = 30_000;
/** Share of failed deliveries among a step's queue writes that marks the step as failing. */
const FAILING_SHARE = 0.1;
/** Number of good steps that ends a period of failures. */
const CALM_STEPS = 3;

export const sum = (counts: number[]): number => counts.reduce((total, count) => total + count, 0);

export function useEventCounts() {
    const { parent } = useRoom();
    const room = useCall("countEvents", { parent, stepCount: 1, step: { seconds: 1n } }, { everyMs: IDLE_INTERVAL_MS });
    const ageMs = Math.max(0, toMs(room.data?.readTime) - toMs(room.data?.createTime));
    const [chosen, setRange] = useParam("range");
    // A young room would leave most of an hour empty.
    const range = RANGES.find(({ id }) => id === chosen) ?? RANGES.at(ageMs < RANGES[1]!.ms ? -1 : 1)!;
    const stepMs = range.ms / STEPS || 1000 * Math.ceil((ageMs + IDLE_INTERVAL_MS) / (STEPS - 2) / 1000);
    // A multiple of three, because a narrow window merges three steps into a bar.
    const stepCount = range.ms ? STEPS : Math.min(STEPS, 3 * Math.ceil((ageMs + IDLE_INTERVAL_MS) / stepMs / 3) + 3);
    const [isBusy, setBusy] = useState(false);
    const count = async (signal: AbortSignal) => {
        const counted = await raw.countEvents({ parent, stepCount, step: protoTime(stepMs) }, { signal });
        setBusy(sum(counted.series.flatMap(({ counts }) => counts)) > MAX_LIVE_EVENTS);
        return { counted, stepMs };
    };
    const pace = isBusy ? { everyMs: BUSY_INTERVAL_MS } : { everyMs: IDLE_INTERVAL_MS, live: STORED_TOPICS };
    const read = useRead(["activity", parent, stepMs, stepCount], count, {
        ...pace,
        keep: true,
        enabled: !room.isLoading,
    });
    return { read, range: range.id, setRange, spanMs: stepMs * STEPS };
}

export function activityOf(counted: CountEventsResponse, stepMs: number, samples: QueueSample[][]): Activity {
    const start = toMs(counted.startTime);
    const lanes = counted.series.map((series): Lane => ({
        topic: Topic[series.topic].toLowerCase() as LiveTopic,
        counts: [...series.counts],
        failures: [...series.failureCounts],
        gapEnd: toMs(series.countedAfterTime ?? series.keptAfterTime),
        gapLabel: series.countedAfterTime ? "too many to count" : "no longer kept",
    }));
    const queues = lanes.find(({ topic }) => topic === "queues");
    if (queues) for (const series of samples) fillGap(queues, series, (time) => Math.floor((time - start) / stepMs));
    return { start, stepMs, steps: lanes[0]?.counts.length ?? STEPS, now: toMs(counted.readTime), lanes };
}

/** A queue's sampled totals reach further back than the records of its writes. */
function fillGap(lane: Lane, samples: QueueSample[], stepOf: (time: number) => number): void {
    for (const [index, later] of samples.slice(1).entries()) {
        const earlier = samples[index]!;
        const first = stepOf(toMs(earlier.time));
        const steps = Math.max(1, stepOf(toMs(later.time)) - first);
        const dead = Number(later.dead - earlier.dead);
        const written = Number(later.sent - earlier.sent + later.acked - earlier.acked) + dead;
        for (
            let step = Math.max(0, first);
            step < Math.min(first + steps, stepOf(lane.gapEnd), lane.counts.length);
            step++
        ) {
            lane.counts[step]! += written / steps;
            lane.failures[step]! += dead / steps;
        }
    }
}

/** Returns the steps of the period in which the most deliveries failed. */
export function worstPeriod({ lanes }: Activity): { first: number; end: number } | undefined {
    const { counts = [], failures = [] } = lanes.find(({ topic }) => topic === "queues") ?? {};
    const periods: { first: number; end: number; failed: number }[] = [];
    for (const [step, failed] of failures.entries()) {
        if (failed <= counts[step]! * FAILING_SHARE) continue;
        const last = periods.at(-1);
        if (last && step - last.end < CALM_STEPS) Object.assign(last, { end: step + 1, failed: last.failed + failed });
        else periods.push({ first: step, end: step + 1, failed });
    }
    return periods.toSorted((one, other) => one.failed - other.failed).at(-1);
}
