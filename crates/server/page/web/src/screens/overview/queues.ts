// The room's queues, as far as the overview shows them.

import type { Queue } from "conclave-client/api";
import { useMemo } from "react";

import { can, raw, shortName, useCall, useRead, useRoom } from "../../data";
import { protoTime } from "./feed";

export interface QueueLine {
    name: string;
    queue: Queue;
    /** The size of its dead-letter queue. */
    dead: bigint;
    /** True if other queues have the same dead-letter queue. */
    isShared: boolean;
}

/** Each shown queue costs two calls. */
const SHOWN_QUEUES = 4;
const SAMPLE_INTERVAL_MS = 10_000;
const MAX_PERIOD_MS = 86_400_000;

export const deadLetterQueueOf = (queue: Queue): string =>
    queue.settings?.deadLetterQueue || `${shortName(queue.name)}.dead`;

export function useQueues(periodMs: number) {
    const { parent } = useRoom();
    const read = useCall("listQueues", { parent, pageSize: 1000 }, { live: ["queues"], enabled: can("queues.list") });
    const all = useMemo(() => linesOf(read.data?.queues ?? []), [read.data]);
    const shown = all.slice(0, SHOWN_QUEUES);
    const names = shown.map(({ queue }) => queue.name).toSorted();
    const period = protoTime(Math.min(periodMs, MAX_PERIOD_MS));
    const readSeries = async (signal: AbortSignal) => {
        const series = await Promise.all(names.map((name) => raw.getQueueSeries({ name, period }, { signal })));
        return new Map(names.map((name, index) => [name, series[index]!.samples]));
    };
    const series = useRead(["overviewSeries", names, period], readSeries, {
        everyMs: SAMPLE_INTERVAL_MS,
        keep: true,
    }).data;
    const busy = shown.filter(({ queue }) => queue.leasedCount > 0).map(({ queue }) => queue.name);
    const readConsumers = async (signal: AbortSignal) =>
        (await Promise.all(busy.map((name) => raw.getQueueStats({ name }, { signal })))).flatMap(
            ({ stats }) => stats?.consumers ?? [],
        );
    const consumers = useRead(["overviewConsumers", busy], readConsumers, { live: ["queues"], keep: true }).data ?? [];
    return { read, all, shown, series, consumers };
}

/** Folds each dead-letter queue into the queues that feed it, and puts those with dead letters first. */
function linesOf(queues: Queue[]): QueueLine[] {
    const sizes = new Map(queues.map(({ name, size }) => [shortName(name), size]));
    const feeders = new Map<string, number>();
    for (const holder of queues.map(deadLetterQueueOf)) feeders.set(holder, (feeders.get(holder) ?? 0) + 1);
    return queues
        .map((queue) => ({
            name: shortName(queue.name),
            queue,
            dead: sizes.get(deadLetterQueueOf(queue)) ?? 0n,
            isShared: feeders.get(deadLetterQueueOf(queue))! > 1,
        }))
        .filter(({ name }) => !feeders.has(name))
        .toSorted((one, other) => Number(other.dead > 0) - Number(one.dead > 0));
}
