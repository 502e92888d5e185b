// Numbers and times as text. Times are in the browser's zone.

/** A protobuf `Timestamp` or `Duration`, a date, an ISO text, or milliseconds. */
export type Time = { seconds: bigint; nanos: number } | Date | string | number | undefined;
type Count = number | bigint;

const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
const DURATION_UNITS = [
    ["d", 86_400_000],
    ["h", 3_600_000],
    ["min", 60_000],
    ["s", 1000],
] as const;
const BYTE_UNITS = ["KiB", "MiB", "GiB", "TiB", "PiB"];
const twoDigits = (part: number) => String(part).padStart(2, "0");

export function toMs(time: Time): number {
    if (time === undefined || typeof time === "number") return time ?? 0;
    if (typeof time === "string" || time instanceof Date) return new Date(time).getTime();
    return Number(time.seconds) * 1000 + time.nanos / 1e6;
}

/** "4,812" or "3.4". */
export function formatNumber(value: Count | undefined): string {
    return value === undefined ? "–" : NUMBER.format(value);
}

/** "1 item" or "8 items". */
export function plural(count: Count, one: string, many = `${one}s`): string {
    return `${formatNumber(count)} ${Number(count) === 1 ? one : many}`;
}

/** "90 bytes" or "1.9 GiB". */
export function formatBytes(bytes: Count): string {
    const power = Math.min(Math.floor(Math.log2(Number(bytes)) / 10), BYTE_UNITS.length);
    return power >= 1
        ? `${formatNumber(Number(bytes) / 1024 ** power)} ${BYTE_UNITS[power - 1]}`
        : plural(bytes, "byte");
}

/** "4 min 36 s", or "4 min" with one unit. */
export function formatDuration(duration: Time, units = 2): string {
    let rest = Math.max(0, toMs(duration));
    const first = DURATION_UNITS.findIndex(([, size]) => rest >= size);
    if (first < 0) return rest ? `${Math.round(rest)} ms` : "0 s";
    const parts = [];
    for (const [unit, size] of DURATION_UNITS.slice(first, first + units)) {
        if (rest >= size) parts.push(`${Math.floor(rest / size)} ${unit}`);
        rest %= size;
    }
    return parts.join(" ");
}

/** "just now", "12 min ago" or "in 3 h". */
export function formatAgo(time: Time, now = Date.now()): string {
    if (!toMs(time)) return "never";
    const age = now - toMs(time);
    if (age > -2000 && age < 5000) return "just now";
    return age > 0 ? `${formatDuration(age, 1)} ago` : `in ${formatDuration(-age, 1)}`;
}

/** "14:21:18". */
export function formatClock(time: Time): string {
    const date = new Date(toMs(time));
    return toMs(time) ? [date.getHours(), date.getMinutes(), date.getSeconds()].map(twoDigits).join(":") : "–";
}

/** "14:21". */
export function formatMinute(time: Time): string {
    return formatClock(time).slice(0, 5);
}

/** "2030-01-31". */
export function formatDate(time: Time): string {
    const date = new Date(toMs(time));
    return toMs(time) ? [date.getFullYear(), date.getMonth() + 1, date.getDate()].map(twoDigits).join("-") : "–";
}

/** "2030-01-31 14:21:18". */
export function formatDateTime(time: Time): string {
    return toMs(time) ? `${formatDate(time)} ${formatClock(time)}` : "–";
}

/** "Europe/Berlin". Unlike `zoneName`, it holds for all times of the year. */
export function browserZone(): string {
    return Intl.DateTimeFormat().resolvedOptions().timeZone;
}

/** "UTC" or "GMT+2", for the present. */
export function zoneName(): string {
    const parts = new Intl.DateTimeFormat("en", { timeZoneName: "short" }).formatToParts();
    return parts.find(({ type }) => type === "timeZoneName")?.value ?? "";
}

/** Returns a resource's own name: `a/b` for `rooms/shop/queues/a/b`, and `shop` for `rooms/shop`. */
export function shortName(resource: string): string {
    const parts = resource.split("/");
    return parts.slice(parts.length > 3 ? 3 : 1).join("/") || resource;
}
