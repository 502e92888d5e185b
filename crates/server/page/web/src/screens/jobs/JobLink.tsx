// Job ids, which are `{queue}-{item}`, and links to jobs.

import type { Job } from "conclave-client/api";
import type { ReactNode } from "react";

import { type ReadOptions, can, paths, useCall, useRoom } from "../../data";
import { Link } from "../../ui";

export function partsOf(id: string): { queue: string; item: string } {
    const [, queue = id, item = ""] = /^(.*)-(\d+)$/s.exec(id) ?? [];
    return { queue, item };
}

export function JobLink({ id }: { id: string }): ReactNode {
    const { room } = useRoom();
    return (
        <Link className="mono" to={paths.queue(room, partsOf(id).queue, { show: "jobs", job: id })}>
            {id}
        </Link>
    );
}

/** Returns the record of an item's job, if it has one. */
export function useJobOf(queue: string, item: bigint, options: ReadOptions = { live: ["queues"] }): Job | undefined {
    const name = `${useRoom().parent}/jobs/${queue}-${item}`;
    const read = useCall("getJob", { name }, { ...options, enabled: can(`queues.read=${queue}`) });
    return read.error ? undefined : read.data?.job;
}
