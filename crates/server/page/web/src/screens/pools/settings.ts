// The settings of a pool, as texts of a form and as sentences.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import type { PoolSettings } from "conclave-client/api";

import { formatDuration, formatNumber, toMs } from "../../data";

const LIMIT = { isTime: false, min: 1, max: 1_000_000, unset: "no limit" };
const BACKOFF = { isTime: true, min: 0, max: 12 * 3600, unset: "as in each room" };

export const FIELDS = [
    { key: "concurrency", path: "concurrency", label: "Jobs at once", title: "At once", ...LIMIT },
    { key: "perGroup", path: "per_group", label: "Jobs at once per group", title: "Per group", ...LIMIT },
    { key: "perSecond", path: "per_second", label: "Deliveries per second", title: "Per second", ...LIMIT },
    {
        key: "maxAttempts",
        path: "max_attempts",
        label: "Attempts",
        title: "Attempts",
        isTime: false,
        min: 0,
        max: 1000,
        unset: BACKOFF.unset,
    },
    { key: "backoff", path: "backoff", label: "First backoff", title: "First backoff", ...BACKOFF },
    { key: "maxBackoff", path: "max_backoff", label: "Longest backoff", title: "Longest backoff", ...BACKOFF },
] as const;

export type Field = (typeof FIELDS)[number];

/** Pools cause no events. */
export const POLLED = { everyMs: 2000 };

/** Returns a setting as the text of its field: a number, in seconds for a time, or nothing. */
export function textOf(settings: PoolSettings | undefined, { key }: Field): string {
    const value = settings?.[key] ?? "";
    return String(typeof value === "object" ? toMs(value) / 1000 : value);
}

export function parse(text: string, { isTime }: Field) {
    return isTime ? durationFromMs(Math.round(Number(text) * 1000)) : Number(text);
}

export function describe(settings: PoolSettings | undefined, field: Field): string {
    const value = settings?.[field.key];
    if (value === undefined) return field.unset;
    if (typeof value === "object")
        return value.nanos && value.seconds ? `${toMs(value) / 1000} s` : formatDuration(value, 3);
    return value === 0 ? "unlimited" : formatNumber(value);
}

/** Returns the fields that have a stored value. */
export function storedIn(settings: PoolSettings | undefined): Field[] {
    return FIELDS.filter(({ key }) => settings?.[key] !== undefined);
}
