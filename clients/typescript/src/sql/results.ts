// The handling of results that databases and tables share.

import type { RoomContext } from "../room.js";

/** A spool also expires, so an outage need not hold up its reader. */
const DISCARD_TIMEOUT_MS = 2_000;

/** Returns a number if that is exact. */
export function narrow(integer: bigint): number | bigint {
    return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
}

/** Frees the spool of a large result. */
export async function discard({ raw, parent }: RoomContext, spool: string | undefined): Promise<void> {
    if (!spool) return;
    await raw.deleteSpool({ parent, spool }, { signal: AbortSignal.timeout(DISCARD_TIMEOUT_MS) }).catch(() => {});
}
