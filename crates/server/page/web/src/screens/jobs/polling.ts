// Jobs cause no events in the room, so their screens poll.

import { useEffect, useState } from "react";

import { type Pages, type RequestOf, type ResponseOf, usePages } from "../../data";

export const POLLED = { everyMs: 2000 };
const PAGE_SIZE = 500;

/** A filter may load every page, and each poll reads them all again. So the pause grows with the list. */
export function usePolledList<M extends "listJobs" | "listJobWaits", Row>(
    method: M,
    request: RequestOf<M>,
    rowsOf: (page: ResponseOf<M>) => Row[],
): Pages<Row> {
    const [pageCount, setPageCount] = useState(1);
    const read = usePages(method, { ...request, pageSize: PAGE_SIZE }, rowsOf, { everyMs: POLLED.everyMs * pageCount });
    useEffect(() => setPageCount(read.data?.length ?? 1), [read.data?.length]);
    return read;
}
