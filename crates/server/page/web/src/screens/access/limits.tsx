// Shows and edits numeric limits.

import { formatBytes, formatNumber } from "../../data";
import { type Form, Meter, TextField, type Tone } from "../../ui";

/** Labels by the limits' field names. A name that ends in `Bytes` is a size. */
export type Labels<Key extends string> = Partial<Record<Key, string>>;
export type Amounts<Key extends string> = Partial<Record<Key, bigint>>;

/** Share of a limit from which the console warns. */
export const NEAR = 0.8;
const UNITS = ["", "KiB", "MiB", "GiB", "TiB", "PiB"];
const SIZE_HINT = "In bytes, or with a unit such as MiB or GB.";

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

/** Returns the texts of some limits, as a form's draft. */
export function limitTexts<Key extends string>(labels: Labels<Key>, present: Amounts<NoInfer<Key>> = {}) {
    const keys = Object.keys(labels) as Key[];
    return Object.fromEntries(keys.map((key) => [key, exactText(key, present[key])])) as Record<Key, string>;
}

/** The fields of some limits. An empty field means `unset`; without that text, each is required. */
export function limitFields<Key extends string>(
    labels: Labels<Key>,
    { bind }: Pick<Form<unknown, Record<NoInfer<Key>, string>>, "bind">,
    unset?: string,
) {
    return (Object.keys(labels) as Key[]).map((key) => (
        <TextField
            key={key}
            label={labels[key]!}
            hint={isSize(key) && SIZE_HINT}
            required={!unset}
            placeholder={unset}
            {...bind(key)}
        />
    ));
}

type LimitChanges<Key extends string> = { draft: Record<NoInfer<Key>, string>; changed: string[] };

/** Returns only the limits that the person has changed. An emptied one is `undefined`. */
export function changedLimits<Key extends string>(labels: Labels<Key>, { draft, changed }: LimitChanges<Key>) {
    const keys = (Object.keys(labels) as Key[]).filter((key) => changed.includes(key));
    return Object.fromEntries(keys.map((key) => [key, parseAmount(key, labels[key]!, draft[key])])) as Amounts<Key>;
}

export function limitFlags<Key extends string>(labels: Labels<Key>, changes: LimitChanges<Key>): string[] {
    const amounts = Object.entries(changedLimits(labels, changes));
    return amounts.map(([key, amount]) => `--${key.replace(/[A-Z]/g, "-$&").toLowerCase()}=${amount ?? "none"}`);
}

/** Uses the largest unit that rounds nothing. */
function exactText(key: string, amount: bigint | undefined): string {
    if (!amount || !isSize(key)) return `${amount ?? ""}`;
    const power = UNITS.findLastIndex((_, power) => amount % 1024n ** BigInt(power) === 0n);
    return `${amount / 1024n ** BigInt(power)} ${UNITS[power]}`.trim();
}

function parseAmount(key: string, label: string, text: string): bigint | undefined {
    if (!text.trim()) return undefined;
    const plain = text
        .trim()
        .toUpperCase()
        .replace(/,(?=\d{3}\b)/g, "");
    const [, whole, fraction = "", unit = "", binary] =
        /^(\d{1,20})(?:\.(\d{1,9}))? *(?:([KMGTP])(I?)B|B)?$/.exec(plain) ?? [];
    if (whole && (unit ? isSize(key) : !fraction)) {
        const scale = (binary ? 1024n : 1000n) ** BigInt(" KMGTP".indexOf(unit));
        const amount = (BigInt(whole + fraction) * scale) / 10n ** BigInt(fraction.length);
        if (amount < 2n ** 64n) return amount;
    }
    throw new Error(
        `“${label}” must be ${isSize(key) ? "a size, such as 500 MiB or 1.5 GB" : "a whole number, such as 1000"}`,
    );
}
