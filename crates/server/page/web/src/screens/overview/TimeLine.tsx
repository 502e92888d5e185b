// A lane of bars for each topic, and a cursor that the pointer or the keyboard moves into the past.

import {
    type CSSProperties,
    type KeyboardEvent,
    type PointerEvent,
    memo,
    useEffect,
    useEffectEvent,
    useState,
} from "react";

import { formatClock, formatDateTime, formatDuration, formatMinute, formatNumber, plural, zoneName } from "../../data";
import { Icon, TOPIC_LOOKS, useMedia } from "../../ui";
import { type Activity, type Lane, sum, worstPeriod } from "./activity";
import { useSteady } from "./steady";
import { formatDay } from "./wording";

interface TimeLineProps {
    activity: Activity;
    cursor: { time: number; revision?: bigint } | undefined;
    /** Gets `undefined` for the present. */
    onMove(time: number | undefined): void;
}

const KEY_STEPS: Record<string, number> = {
    ArrowLeft: -1,
    ArrowDown: -1,
    ArrowRight: 1,
    ArrowUp: 1,
    PageDown: -10,
    PageUp: 10,
    Home: -Infinity,
    End: Infinity,
};
const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const TICK_MINUTES = [0.25, 0.5, 1, 2, 5, 10, 30, 60, 120, 240, 720];
/** Pause of a moving cursor after which the list follows it. */
const SETTLE_MS = 120;
/** Share of the width that a label needs. */
const LABEL_SHARE = 0.1;

const percent = (share: number) => `${100 * share}%`;

export function TimeLine({ activity, cursor, onMove }: TimeLineProps) {
    const { start, stepMs, steps, now } = activity;
    const hasFiles = useSteady(activity.lanes.some(({ topic, counts }) => topic === "files" && counts.some(Boolean)));
    const lanes = activity.lanes.filter(({ topic }) => topic !== "files" || hasFiles);
    const spanMs = stepMs * steps;
    const isNarrow = useMedia("(max-width: 1000px)");
    const shareOf = (time: number) => Math.min(1, Math.max(0, (time - start) / spanMs));
    const [moved, setMoved] = useState<number>();
    const settle = useEffectEvent((time: number) => {
        onMove(time < now ? time : undefined);
        setMoved(undefined);
    });
    useEffect(() => {
        const timer = moved && setTimeout(() => settle(moved), SETTLE_MS);
        return () => clearTimeout(timer);
    }, [moved]);
    const time = moved ?? cursor?.time;
    const move = (to: number) => setMoved(to < now ? Math.round(Math.max(start, to)) : Infinity);
    const drag = ({ currentTarget, pointerId, clientX, type, button }: PointerEvent) => {
        if (type === "pointerdown" && button === 0) currentTarget.setPointerCapture(pointerId);
        if (!currentTarget.hasPointerCapture(pointerId)) return;
        const { left, width } = currentTarget.getBoundingClientRect();
        move(start + (spanMs * (clientX - left)) / width);
    };
    const shown = Math.min(time ?? now, Math.max(now, cursor?.time ?? 0));
    const press = (event: KeyboardEvent) => {
        const by = KEY_STEPS[event.key];
        if (!by || event.altKey || event.metaKey) return;
        event.preventDefault();
        move(shown + by * stepMs);
    };
    const revision = moved ? undefined : cursor?.revision;
    const label =
        (now - shown > DAY_MS ? formatDateTime : formatClock)(shown) +
        (revision ? ` · rev ${formatNumber(revision)}` : "");
    const formatTick = spanMs > 3 * DAY_MS ? formatDay : spanMs > 3 * MINUTE_MS ? formatMinute : formatClock;
    const failed = worstPeriod(activity);
    return (
        <div className="overview-time" style={{ "--lanes": Math.max(4, lanes.length) } as CSSProperties}>
            <ul className="overview-names">
                {lanes.map(({ topic, counts }) => (
                    <li key={topic} className="inline" title={`${topic}: ${plural(Math.round(sum(counts)), "event")}`}>
                        <Icon {...TOPIC_LOOKS[topic]} />
                        <span className="wide-only">{topic}</span>
                    </li>
                ))}
            </ul>
            <div
                className="overview-track"
                role="slider"
                tabIndex={0}
                aria-label="Time"
                aria-valuemin={0}
                aria-valuemax={spanMs / 1000}
                aria-valuenow={Math.round((spanMs / 1000) * shareOf(shown))}
                aria-valuetext={time ? label : "now"}
                onPointerDown={drag}
                onPointerMove={drag}
                onKeyDown={press}
            >
                {failed && (
                    <>
                        <i
                            className="overview-failed"
                            style={{ left: percent(failed.first / steps), right: percent(1 - failed.end / steps) }}
                        />
                        <span
                            className="overview-alarm"
                            style={
                                {
                                    "--at": percent(failed.first / steps),
                                    "--cursor":
                                        time && shareOf(shown) * steps > failed.first - 8
                                            ? percent(shareOf(shown))
                                            : "200%",
                                } as CSSProperties
                            }
                        >
                            <span>Deliveries failed, {formatDuration((failed.end - failed.first) * stepMs, 1)}</span>
                        </span>
                    </>
                )}
                {lanes.map((lane) => (
                    <Bars key={lane.topic} lane={lane} gap={shareOf(lane.gapEnd)} merged={isNarrow ? 3 : 1} />
                ))}
                {time && (
                    <div className="overview-cursor" style={{ "--at": percent(shareOf(shown)) } as CSSProperties}>
                        <span>{label}</span>
                    </div>
                )}
            </div>
            <div className="overview-axis muted" aria-hidden>
                {ticks(start, spanMs, isNarrow).map((tick) => (
                    <span key={tick} style={{ left: percent(shareOf(tick)) }}>
                        {formatTick(tick)}
                    </span>
                ))}
                now, {formatMinute(now)} {zoneName()}
            </div>
        </div>
    );
}

/** Draws one bar for each `merged` steps. `gap` is the share of the lane that is hatched. */
const Bars = memo(function Bars({ lane, gap, merged }: { lane: Lane; gap: number; merged: number }) {
    const bars = Array.from({ length: lane.counts.length / merged }, (_, bar) =>
        sum(lane.counts.slice(bar * merged, (bar + 1) * merged)),
    );
    const top = Math.max(...bars);
    const firstBar = top ? bars.findIndex(Boolean) / bars.length : 1;
    return (
        <div className={`overview-lane tone-${TOPIC_LOOKS[lane.topic].tone}`}>
            {gap > 0 && (
                <div className="overview-gap muted" style={{ width: percent(gap) }} title={lane.gapLabel}>
                    {firstBar > gap * 0.8 && gap > LABEL_SHARE * merged && <span>{lane.gapLabel}</span>}
                </div>
            )}
            {bars.map(
                (count, bar) =>
                    count > 0 && (
                        <i
                            key={bar}
                            style={{
                                left: percent(bar / bars.length),
                                width: percent(0.7 / bars.length),
                                height: 3 + Math.round((18 * count) / top),
                            }}
                        />
                    ),
            )}
        </div>
    );
});

/** Returns round local times, and leaves space for the label at the right end. */
function ticks(start: number, spanMs: number, isNarrow: boolean): number[] {
    const least = spanMs / (isNarrow ? 3 : 6);
    const apart =
        TICK_MINUTES.map((minutes) => minutes * MINUTE_MS).find((ms) => ms >= least) ??
        Math.ceil(least / DAY_MS) * DAY_MS;
    const zone = new Date(start).getTimezoneOffset() * MINUTE_MS;
    const first = Math.ceil((start - zone) / apart) * apart + zone;
    const end = start + spanMs * (isNarrow ? 0.55 : 0.83);
    return Array.from({ length: 6 }, (_, index) => first + index * apart).filter((tick) => tick < end);
}
