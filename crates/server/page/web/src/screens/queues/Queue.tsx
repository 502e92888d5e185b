// One queue: is work stuck, why, and can it be retried?

import "./queues.css";

import { useCall, useParam, useRoom } from "../../data";
import { Banner, Loaded, PageActions, Segmented } from "../../ui";
import { Jobs } from "../jobs/Jobs";
import { Pool } from "../pools/Pool";
import { Figures, SAMPLE_MS } from "./Figures";
import { Items } from "./Items";
import { QueueActions } from "./QueueActions";

const PARTS = [
    { id: "items", label: "Items" },
    { id: "jobs", label: "Jobs" },
    { id: "pool", label: "Pool" },
];
const PERIODS = [
    { id: "5m", label: "5 min", seconds: 300n },
    { id: "1h", label: "1 h", seconds: 3600n },
    { id: "24h", label: "24 h", seconds: 86_400n },
];

export default function Queue({ queue: name }: { queue: string }) {
    const { parent, at } = useRoom();
    const [chosen, setPeriod] = useParam("period", "1h");
    const [part, setPart] = useParam("show", "items");
    const period = PERIODS.find(({ id }) => id === chosen) ?? PERIODS[1]!;
    const read = useCall(
        "getQueueStats",
        { name: `${parent}/queues/${name}` },
        { live: ["queues"], everyMs: SAMPLE_MS },
    );
    return (
        <Loaded key={name} read={read}>
            {({ queue, stats }) =>
                queue &&
                stats && (
                    <>
                        <PageActions>
                            <Segmented label="Show" options={PARTS} value={part} onChange={setPart} />
                            {part !== "pool" && (
                                <Segmented label="Period" options={PERIODS} value={period.id} onChange={setPeriod} />
                            )}
                            <QueueActions queue={queue} />
                        </PageActions>
                        {at !== undefined && (
                            <Banner title="Queues keep no past items.">This is the queue as it is now.</Banner>
                        )}
                        {part !== "pool" && <Figures queue={queue} stats={stats} seconds={period.seconds} />}
                        {part === "items" && <Items queue={queue} stats={stats} />}
                        {part === "jobs" && <Jobs queue={name} />}
                        {part === "pool" && <Pool queue={name} />}
                    </>
                )
            }
        </Loaded>
    );
}
