import { JobFailed, RecordLimit } from "conclave-client";

import { all, equal, fails, range, start } from "./support.mjs";

export default {
    async "the cluster's limits on signals and children end a job, or reach the sender"({ room }) {
        const handle = await start(room, async (job) => {
            const group = job.data === "grouped" ? "a" : undefined;
            return (await job.spawn("deeper", "jobs", 1, { group })).result();
        });
        await fails(handle.result(), JobFailed);
        equal((await all(room.queue("jobs").jobs())).length < 20, true);
        await fails((await room.queue("jobs").submit("grouped", { group: "a" })).result(), JobFailed, /group/);
        const idle = await room.queue("unserved").submit(1);
        await Promise.all(range(100).map((n) => idle.signal("word", n)));
        await fails(idle.signal("word"), RecordLimit);
    },
};
