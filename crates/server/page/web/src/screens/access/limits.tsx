// Shows and edits numeric limits.

import { useState } from "react";

import { formatBytes, formatNumber } from "../../data";
import { Meter, TextField, type Tone } from "../../ui";

/** Labels by the limits' field names. A name that ends in `Bytes` is a size. */
export type Labels<Key extends string> = Partial<Record<Key, string>>;
export type Amounts<Key extends string> = Partial<Record<Key, bigint>>;

/** Share of a limit from which the console warns. */
export const NEAR = 0.8;
const UNITS = ["", "KiB", "MiB", "GiB", "TiB", "PiB"];

const isSize = (key: string) => key.endsWith("Bytes");
export const shareOf = (used: bigint, limit: bigint) => (limit > 0n ? Number(used) / Number(limit) : 1);
export const toneOfShare = (share: number): Tone => (share >= 1 ? "bad" : share >= NEAR ? "warn" : "accent");

export function formatAmount(key: string, amount: bigint | undefined): string {
    return amount !== undefined && isSize(key) ? formatBytes(amount) : formatNumber(amount);
}

export function Share({ label, used, limit }: { label: string; used: bigint; limit: bigint }) {
    const share = shareOf(used, limit);
    return (
        <span className="inline">
            <Meter label={label} value={share} tone={toneOfShare(share)} width={64} />
            {Math.floor(100 * share)}%
        </span>
    );
}

/** The fields of some limits. An empty field means no limit, unless `required` is set. */
export function useLimitFields<Key extends string>(
    labels: Labels<Key>,
    present: Amounts<NoInfer<Key>> = {},
    { required = false, unset = "No limit" } = {},
) {
    const [edits, setEdits] = useState<Labels<Key>>({});
    const keys = Object.keys(labels) as Key[];
    const textOf = (key: Key) => edits[key] ?? exactText(key, present[key]);
    const amountOf = (key: Key) => parseAmount(key, labels[key]!, textOf(key));
    return {
        fields: keys.map((key) => (
            <TextField
                key={key}
                label={labels[key]!}
                required={required}
                placeholder={required ? "" : unset}
                value={textOf(key)}
                onChange={(text) => setEdits({ ...edits, [key]: text })}
            />
        )),
        amounts: () => Object.fromEntries(keys.map((key) => [key, amountOf(key)])) as Amounts<Key>,
        flags: () => keys.map((key) => `--${key.replace(/[A-Z]/g, "-$&").toLowerCase()}=${amountOf(key) ?? "none"}`),
        reset: () => setEdits({}),
    };
}

/** Uses the largest unit that rounds nothing. */
function exactText(key: string, amount: bigint | undefined): string {
    if (!amount || !isSize(key)) return `${amount ?? ""}`;
    const power = UNITS.findLastIndex((_, power) => amount % 1024n ** BigInt(power) === 0n);
    return `${amount / 1024n ** BigInt(power)} ${UNITS[power]}`.trim();
}

function parseAmount(key: string, label: string, text: string): bigint | undefined {
    if (!text.trim()) return undefined;
    const [, digits, unit = "", binary] =
        /^(\d{1,19}) *(?:([KMGTP])(I?)B)?$/.exec(
            text
                .trim()
                .toUpperCase()
                .replace(/,(?=\d{3}\b)/g, ""),
        ) ?? [];
    const amount = digits && BigInt(digits) * (binary ? 1024n : 1000n) ** BigInt(" KMGTP".indexOf(unit));
    if (typeof amount === "bigint" && amount < 2n ** 64n && (isSize(key) || !unit)) return amount;
    throw new Error(`“${label}” must be a whole number, such as ${isSize(key) ? "500 MiB or 2 GB" : "1000"}`);
}
