// Line charts over time. The SVG stretches, so nothing is measured or animated.

import { type PointerEvent, useState } from "react";

import { formatBytes, formatClock, formatDate, formatMinute, formatNumber } from "../data";
import { classes } from "./classes";
import type { Tone } from "./Marks";

export interface Series {
    label: string;
    values: readonly number[];
    tone?: Tone;
    /** Draws a dashed line without an area. */
    dashed?: boolean;
}

interface ChartProps {
    label: string;
    /** The time of each value in milliseconds, ascending. */
    times: readonly number[];
    series: Series[];
    height?: number;
    format?: (value: number) => string;
}

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
const TICK_MINUTES = [1 / 60, 1 / 12, 1 / 4, 1 / 2, 1, 2, 5, 10, 20, 60, 120, 480, 1440, 2880, 5760, 14_400, 43_200];

export function Chart({ label, times, series, height = 74, format = formatNumber }: ChartProps) {
    const [pointed, setPointed] = useState(-1);
    const start = times[0] ?? 0;
    const span = (times.at(-1) ?? 0) - start;
    const percentOf = (time: number) => (100 * (time - start)) / (span || 1);
    const places = times.map(percentOf);
    const most = highest(series.flatMap(({ values }) => values));
    const top = format === formatBytes ? 2 ** Math.ceil(Math.log2(Math.max(2, most))) : roundUp(most);
    const point = ({ clientX, currentTarget }: PointerEvent) => {
        const { left, width } = currentTarget.getBoundingClientRect();
        const distances = places.map((place) => Math.abs(place - (100 * (clientX - left)) / width));
        setPointed(distances.indexOf(Math.min(...distances)));
    };
    const place = places[pointed];
    return (
        <div className="chart" role="img" aria-label={label}>
            <div className="chart-scale">
                {[top, top / 2, 0].map((value) => (
                    <span key={value}>{format(value)}</span>
                ))}
            </div>
            <div className="chart-plot" style={{ height }} onPointerMove={point} onPointerLeave={() => setPointed(-1)}>
                <svg viewBox="0 0 100 100" preserveAspectRatio="none">
                    <path className="chart-grid" d="M0 0H100M0 50H100M0 100H100" />
                    {series.map((one) => (
                        <Line key={one.label} {...one} places={places} top={top} />
                    ))}
                </svg>
                {ticks(start, span).map(({ time, text }) => (
                    <span key={time} className="chart-tick" style={{ left: `${percentOf(time)}%` }}>
                        {text}
                    </span>
                ))}
                {place !== undefined && (
                    <div className="chart-cursor" style={{ left: `${place}%` }}>
                        <span style={{ translate: `${-place}%` }}>
                            {(span > 1.5 * DAY_MS ? formatDate : formatClock)(times[pointed])}
                            {series.map(({ label, values }) => ` · ${format(values[pointed] ?? 0)} ${label}`)}
                        </span>
                    </div>
                )}
            </div>
        </div>
    );
}

export function Sparkline({
    values,
    tone,
    width = 110,
    height = 22,
}: Pick<Series, "values" | "tone"> & { width?: number; height?: number }) {
    const places = values.map((_, index) => (100 * index) / (values.length - 1));
    return (
        <svg
            className="sparkline"
            width={width}
            height={height}
            viewBox="0 0 100 100"
            preserveAspectRatio="none"
            aria-hidden
        >
            <Line values={values} tone={tone} places={places} top={1.1 * highest(values) || 1} />
        </svg>
    );
}

export function Legend({ series }: { series: Omit<Series, "values">[] }) {
    return (
        <span className="legend">
            {series.map(({ label, tone = "accent", dashed }) => (
                <span key={label} className={classes(`tone-${tone}`, dashed && "dashed")}>
                    {label}
                </span>
            ))}
        </span>
    );
}

function Line({
    values,
    places,
    top,
    tone = "accent",
    dashed,
}: Omit<Series, "label"> & { places: number[]; top: number }) {
    const level = (index: number) => (100 - (100 * (values[index] || 0)) / top).toFixed(1);
    const points = places.map((place, index) => `${place.toFixed(2)} ${level(index)}`);
    const line = points.length > 1 ? `M${points.join("L")}` : `M0 ${level(0)}H100`;
    return (
        <g className={`tone-${tone}`}>
            {!dashed && <path className="chart-area" d={`${line}V100H0Z`} />}
            <path className="chart-line" d={line} strokeDasharray={dashed ? "3 3" : undefined} />
        </g>
    );
}

function highest(values: readonly number[]): number {
    return values.reduce((most, value) => (value > most ? value : most), 0);
}

/** Returns the next round number whose half is whole. */
function roundUp(value: number): number {
    if (value <= 10) return Math.max(2, 2 * Math.ceil(value / 2));
    const unit = 10 ** (Math.floor(Math.log10(value)) - 1);
    return unit * ([12, 16, 20, 30, 40, 60, 80].find((step) => step * unit >= value) ?? 100);
}

/** Returns up to four round times that keep clear of the edges. */
function ticks(start: number, span: number): { time: number; text: string }[] {
    const step = TICK_MINUTES.map((minutes) => minutes * MINUTE_MS).find((step) => span / step <= 4) ?? span / 4;
    const format = step >= DAY_MS ? formatDate : step >= MINUTE_MS ? formatMinute : formatClock;
    const times = [0, 1, 2, 3].map((index) => (Math.ceil((start + 0.05 * span) / step) + index) * step);
    return times.filter((time) => time < start + 0.95 * span).map((time) => ({ time, text: format(time) }));
}
