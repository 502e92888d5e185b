// Arranges sorted keys as a tree, at a cost that depends only on the rows of open folders.

import type { Summary } from "./entries";

export interface TreeRow {
    /** A key, or the prefix of a folder. */
    path: string;
    label: string;
    depth: number;
    entry?: Summary;
    folder?: { count: number; isOpen: boolean };
}

export function treeOf(entries: Summary[], isOpenAt: (prefix: string, count: number) => boolean): TreeRow[] {
    const rows: TreeRow[] = [];
    const add = (from: number, to: number, skipped: number, depth: number) => {
        for (let index = from, end; index < to; index = end) {
            const entry = entries[index]!;
            const path = entry.key.slice(0, entry.key.indexOf("/", skipped) + 1);
            end = path ? endOfPrefix(entries, path, index, to) : index + 1;
            const count = end - index;
            // A single key needs no folder.
            if (count === 1) {
                rows.push({ path: entry.key, label: entry.key.slice(skipped) || entry.key, depth, entry });
                continue;
            }
            const isOpen = isOpenAt(path, count);
            rows.push({ path, label: path.slice(skipped), depth, folder: { count, isOpen } });
            if (isOpen) add(index, end, path.length, depth + 1);
        }
    };
    add(0, entries.length, 0, 0);
    return rows;
}

function endOfPrefix(entries: Summary[], prefix: string, low: number, high: number): number {
    while (low < high) {
        const middle = (low + high) >> 1;
        if (entries[middle]!.key.startsWith(prefix)) low = middle + 1;
        else high = middle;
    }
    return low;
}
