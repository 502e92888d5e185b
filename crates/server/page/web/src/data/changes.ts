// Compares two states of a record.

import { formatBytes, formatDateTime, formatDuration } from "./format";
import { preview } from "./values";

/** Fields that change with every write, or without one. */
const NOT_SETTINGS = /^(\$.*|etag|revision|updateTime|status|tokenEpoch|lastRun|nextRunTime)$/;
/** Parts of a field's path that tell a person nothing. */
const WRAPPERS = /^(settings|limits|case)$/;

/** The words of a form for the fields of its record. */
export type FieldLabels = Partial<Record<string, string>>;

export function isEqual(one: unknown, other: unknown): boolean {
    if (!isObject(one) || !isObject(other)) return one === other;
    return Object.keys({ ...one, ...other }).every((key) => isEqual(one[key], other[key]));
}

/** A record's etag and revision decide, if it has an etag. */
export function hasChanged(seen: unknown, now: unknown): boolean {
    if (!isObject(seen) || !isObject(now) || !seen.etag) return !isEqual(seen, now);
    return seen.etag !== now.etag || seen.revision !== now.revision;
}

/** True if the record comes from a node that does not know its etag. */
export function lacksEtag(record: unknown): boolean {
    return isObject(record) && record.etag === "";
}

/** Returns each field that differs, such as `{ "Max attempts": "3 → 5" }`. */
export function differences(
    before: unknown,
    after: unknown,
    labels: FieldLabels = {},
    path: string[] = [],
): Record<string, string> {
    if (isEqual(before, after)) return {};
    const field = path.at(-1) ?? "";
    const [was, is] = [textOfField(field, before), textOfField(field, after)];
    if (was !== undefined && is !== undefined)
        return {
            [(Object.hasOwn(labels, field) && labels[field]) || labelOf(path)]:
                was === is ? "changed" : was === "none" ? is : `${was} → ${is}`,
        };
    const [old, present] = [isObject(before) ? before : {}, isObject(after) ? after : {}];
    const keys = Object.keys({ ...old, ...present }).filter((key) => path.length > 0 || !NOT_SETTINGS.test(key));
    const parts = keys.map((key) =>
        key.startsWith("$") ? {} : differences(old[key], present[key], labels, [...path, key]),
    );
    return Object.assign({}, ...parts);
}

function isObject(value: unknown): value is Record<string, unknown> {
    return typeof value === "object" && value !== null;
}

/** Returns `undefined` for a value that has fields of its own. */
function textOfField(field: string, value: unknown): string | undefined {
    if (value === undefined || value === null || value === "") return "none";
    if (typeof value === "boolean") return value ? "yes" : "no";
    if (typeof value === "string" || value instanceof Uint8Array) return preview(value, 80);
    if (typeof value === "bigint" && field.endsWith("Bytes")) return formatBytes(value);
    if (!isObject(value)) return String(value);
    if (value.$typeName === "google.protobuf.Duration") return formatDuration(value as never, 3);
    return value.$typeName === "google.protobuf.Timestamp" ? formatDateTime(value as never) : undefined;
}

function labelOf(path: string[]): string {
    const parts = path.filter((part, index) => !WRAPPERS.test(part) && (part !== "value" || index === 0));
    const words = parts.map((part) => (/^\d+$/.test(part) ? Number(part) + 1 : part.replace(/[A-Z]/g, " $&")));
    return words
        .join(" ")
        .toLowerCase()
        .replace(/^./, (first) => first.toUpperCase());
}
