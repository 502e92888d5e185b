// The three cards above a queue's items: depth, rates and consumers.

import { type Queue, type QueueSample, QueueSettings_State as State, type QueueStats } from "conclave-client/api";
import { Pause, TrendingDown, TrendingUp, TriangleAlert } from "lucide-react";

import { formatDuration, formatNumber, plural, toMs, useCall } from "../../data";
import { Ago, Badge, Chart, Legend, Row, type Series, Stat, Who } from "../../ui";

interface Props {
    queue: Queue;
    stats: QueueStats;
}

export const SAMPLE_MS = 5000;

export function Figures({ queue, stats, seconds }: Props & { seconds: bigint }) {
    const past = useCall(
        "getQueueSeries",
        { name: queue.name, period: { seconds } },
        { everyMs: SAMPLE_MS, keep: true },
    );
    const samples = past.data?.samples ?? [];
    const times = samples.map(({ time }) => toMs(time));
    const depths = [...samples.slice(0, -1), queue].map(({ readyCount }) => Number(readyCount));
    const hasPast = samples.length > 1;
    const rates: Series[] = [
        { label: "acknowledged", tone: "teal", values: hasPast ? ratesOf(samples, "acked") : [stats.ackedRate] },
        { label: "sent", tone: "neutral", dashed: true, values: hasPast ? ratesOf(samples, "sent") : [stats.sentRate] },
    ];
    return (
        <div className="queues-figures">
            <Stat
                label="Ready"
                value={formatNumber(queue.readyCount)}
                unit={<Outlook queue={queue} stats={stats} />}
                note={stats.oldestAge && `oldest: ${formatDuration(stats.oldestAge)}`}
            >
                <Chart label="Ready items over time" times={times} series={[{ label: "ready", values: depths }]} />
            </Stat>
            <Stat
                label="Items per second"
                value={formatNumber(stats.ackedRate)}
                unit={
                    <>
                        acknowledged <b>{formatNumber(stats.sentRate)}</b> sent
                    </>
                }
                note={<Legend series={rates} />}
            >
                <Chart label="Rates over time" times={times} series={rates} />
            </Stat>
            <Consumers queue={queue} stats={stats} />
        </div>
    );
}

function Outlook({ queue: { settings, readyCount, leasedCount, totals }, stats }: Props) {
    const drain = stats.ackedRate - stats.sentRate;
    if (settings?.state !== State.ACTIVE)
        return (
            <Badge tone="warn" icon={Pause}>
                {settings?.state === State.PAUSED ? "Paused" : "Closed"}
            </Badge>
        );
    if (readyCount === 0n) return null;
    if (drain > 0)
        return (
            <Badge tone="good" icon={TrendingDown}>
                Empty in about {formatDuration(1000 * Math.ceil(Number(readyCount) / drain), 1)}
            </Badge>
        );
    if (!leasedCount && !stats.deliveredRate && !stats.waitingReceivers)
        return (
            <Badge tone="warn" icon={TriangleAlert}>
                No consumer{totals?.delivered ? "" : " yet"}
            </Badge>
        );
    return (
        drain < 0 && (
            <Badge tone="warn" icon={TrendingUp}>
                Grows by {formatNumber(-60 * drain)} a minute
            </Badge>
        )
    );
}

function Consumers({ queue: { settings, leasedCount }, stats }: Props) {
    const idle = stats.idleConsumers.map((consumer) => ({ consumer, leasedCount: 0n, lastLeaseTime: undefined }));
    const consumers = [...stats.consumers, ...idle].sort((a, b) => a.consumer.localeCompare(b.consumer));
    const count = consumers.length || stats.waitingReceivers;
    const attempts = settings?.maxAttempts ? plural(settings.maxAttempts, "attempt") : "unlimited attempts";
    return (
        <Stat
            label="Consumers"
            value={formatNumber(count)}
            unit={count > 0 && `${count === 1 ? "holds" : "hold"} ${plural(leasedCount, "item")}`}
            note={`lease ${formatDuration(settings?.lease)} · ${attempts}`}
        >
            <div className="queues-consumers" tabIndex={0}>
                {consumers.map(({ consumer, leasedCount, lastLeaseTime }) => (
                    <Row
                        key={consumer}
                        end={
                            lastLeaseTime ? (
                                <span>
                                    leased <Ago time={lastLeaseTime} />
                                </span>
                            ) : (
                                "waiting"
                            )
                        }
                    >
                        <Who name={consumer} />
                        <span>{plural(leasedCount, "item")}</span>
                    </Row>
                ))}
                {consumers.length === 0 && (
                    <p className="muted">
                        {count ? "Waiting for the next item." : "No worker holds or awaits an item."}
                    </p>
                )}
            </div>
        </Stat>
    );
}

/** The first and the last interval may be very short. They are widened, so that one item does not draw a spike. */
function ratesOf(samples: QueueSample[], total: "sent" | "acked"): number[] {
    return samples.map((_, index) => {
        const to = samples[Math.max(index, 1)];
        const from = samples[Math.max(0, index - (index === samples.length - 1 ? 2 : 1))]!;
        return to ? (1000 * Number(to[total] - from[total])) / Math.max(SAMPLE_MS, toMs(to.time) - toMs(from.time)) : 0;
    });
}
