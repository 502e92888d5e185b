// The banner with the room's worst problem.

import { QueueProblem_Kind as Kind } from "conclave-client/api";
import { ArrowRight } from "lucide-react";

import { can, formatNumber, paths, plural, preview, raw, useCall, useRead, useRoom } from "../../data";
import { Ago, Banner, Button } from "../../ui";
import { type QueueLine, deadLetterQueueOf } from "./queues";
import { useSteady } from "./steady";

/** A consumer can leave without any event. */
const INTERVAL_MS = 10_000;

export function Problem({ queues }: { queues: QueueLine[] }) {
    const { room, parent } = useRoom();
    const read = useCall(
        "getRoom",
        { name: parent, withSummary: true },
        { live: ["queues"], everyMs: INTERVAL_MS, enabled: can("rooms.read") },
    );
    const [problem, ...others] = useSteady(read.data)?.room?.summary?.problems ?? [];
    if (!problem) return null;
    const { kind, queue, itemCount } = problem;
    const isDead = kind === Kind.DEAD_LETTERS;
    const titles: Partial<Record<Kind, string>> = {
        [Kind.DEAD_LETTERS]: `${plural(itemCount, "dead letter")} in “${queue}”.`,
        [Kind.FULL]: `“${queue}” is full, and refuses new items.`,
        [Kind.NO_CONSUMER]: `“${queue}” has no consumer.`,
        [Kind.STOPPED]: `“${queue}” is paused or closed.`,
    };
    const source = queues.find(({ name }) => name === queue)?.queue;
    const actions = (
        <>
            {others.length > 0 && <span className="muted">{plural(others.length, "more problem")} ·</span>}
            <Button variant="link" to={paths.queue(room, queue, isDead ? { state: "dead" } : {})}>
                {isDead ? "Review dead letters" : "Open the queue"} <ArrowRight />
            </Button>
        </>
    );
    return (
        <Banner
            tone={isDead || kind === Kind.FULL ? "bad" : "warn"}
            title={titles[kind] ?? `“${queue}” needs attention.`}
            actions={actions}
        >
            {isDead
                ? queues.length > 0 && <Cause queue={source ? deadLetterQueueOf(source) : queue} size={itemCount} />
                : `${plural(itemCount, "item is", "items are")} waiting.`}
        </Banner>
    );
}

function Cause({ queue, size }: { queue: string; size: bigint }) {
    const parent = `${useRoom().parent}/queues/${queue}`;
    const { data } = useRead(
        ["overviewCause", parent, size],
        (signal) => raw.countDeadLetters({ parent }, { signal }),
        { keep: true, enabled: can(`queues.read=${queue}`) },
    );
    const [top] = data?.causes.toSorted((one, other) => Number(other.count - one.count)) ?? [];
    if (!top) return null;
    if (top.count === 1n)
        return (
            <>
                One failed with “{preview(top.cause, 60)}”, <Ago time={top.lastTime} />.
            </>
        );
    if (data?.nextPageToken) return <>At least {formatNumber(top.count)} have the same cause.</>;
    return (
        <>
            {formatNumber(top.count)} have the same cause, last seen <Ago time={top.lastTime} />.
        </>
    );
}
