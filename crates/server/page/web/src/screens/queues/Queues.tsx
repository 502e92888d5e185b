// The queues of a room, and the waits of their jobs.

import "./queues.css";

import { type Queue, type QueueProblem, QueueSettings_State as State } from "conclave-client/api";
import { Layers } from "lucide-react";
import type { ReactNode } from "react";

import {
    can,
    formatBytes,
    formatNumber,
    navigate,
    paths,
    setParams,
    shortName,
    useCall,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import { Badge, Card, type Column, Empty, Filter, Icon, Link, Table, Tabs } from "../../ui";
import { ProblemBadge } from "../home/ProblemBadge";
import { Waits } from "../jobs/Waits";
import { sendCode } from "./commands";
import { SettingsAction } from "./SettingsAction";

const figure = (title: string, of: (queue: Queue) => bigint | undefined, wideOnly = true): Column<Queue> => ({
    title,
    cell: (queue) => formatNumber(of(queue)),
    width: wideOnly ? 92 : 52,
    align: "right",
    wideOnly,
});

const PARTS = [
    { id: "", label: "Queues" },
    { id: "waits", label: "Waits" },
];

export default function Queues() {
    const [show] = useParam("show");
    const choose = (show: string) => setParams({ show, q: "", job: "", wait: "" });
    const tabs = <Tabs label="Show" tabs={PARTS} value={show === "waits" ? show : ""} onChange={choose} />;
    return show === "waits" ? <Waits tabs={tabs} /> : <QueueList tabs={tabs} />;
}

function QueueList({ tabs }: { tabs: ReactNode }) {
    const { room, parent } = useRoom();
    const [text, setText] = useParam("q");
    const queues = usePages("listQueues", { parent, pageSize: 500 }, (page) => page.queues, { live: ["queues"] });
    const summary = useCall(
        "getRoom",
        { name: parent, withSummary: true },
        { live: ["queues"], everyMs: 10_000, enabled: can("rooms.read") },
    );
    const problems = summary.data?.room?.summary?.problems ?? [];
    const holders = new Set(
        queues.rows.map(({ name, settings }) => settings?.deadLetterQueue || `${shortName(name)}.dead`),
    );
    const pathOf = ({ name }: Queue) =>
        paths.queue(room, shortName(name), { state: holders.has(shortName(name)) ? "dead" : "" });
    const columns: Column<Queue>[] = [
        {
            title: "Queue",
            cell: (queue) => (
                <span className="inline">
                    <Icon icon={Layers} />
                    <Link className="clip" to={pathOf(queue)}>
                        {shortName(queue.name)}
                    </Link>
                </span>
            ),
        },
        {
            title: "Status",
            cell: (queue) => (
                <Status queue={queue} problems={problems} holdsDeadLetters={holders.has(shortName(queue.name))} />
            ),
        },
        figure("Ready", (queue) => queue.readyCount, false),
        figure("Leased", (queue) => queue.leasedCount),
        figure("Not yet due", (queue) => queue.delayedCount + queue.groupedCount),
        figure("Acknowledged", (queue) => queue.totals?.acked),
        {
            title: "Size",
            cell: (queue) => formatBytes(queue.sizeBytes),
            width: 92,
            align: "right",
            className: "muted",
            wideOnly: true,
        },
    ];
    const empty = (
        <Empty icon={Layers} title="No queues yet" code={sendCode(room, "jobs")}>
            The first item creates its queue.
        </Empty>
    );
    return (
        <Card
            fill
            tabs={tabs}
            actions={
                <>
                    <Filter label="Filter queues" value={text} onChange={setText} />
                    <SettingsAction />
                </>
            }
        >
            <Table
                label="Queues"
                read={queues}
                rows={queues.rows.filter(({ name }) => shortName(name).toLowerCase().includes(text.toLowerCase()))}
                keyOf={({ name }) => name}
                columns={columns}
                onOpen={(queue) => navigate(pathOf(queue))}
                empty={text ? "No queue matches." : empty}
            />
        </Card>
    );
}

function Status({
    queue,
    problems,
    holdsDeadLetters,
}: {
    queue: Queue;
    problems: QueueProblem[];
    holdsDeadLetters: boolean;
}) {
    const { room } = useRoom();
    const own = problems.filter((problem) => problem.queue === shortName(queue.name));
    if (own.length > 0)
        return (
            <span className="inline">
                {own.map((problem) => (
                    <ProblemBadge key={problem.kind} room={room} problem={problem} />
                ))}
            </span>
        );
    if (queue.settings?.state !== State.ACTIVE)
        return <Badge>{queue.settings?.state === State.PAUSED ? "Paused" : "Closed"}</Badge>;
    return holdsDeadLetters ? (
        <Badge>Dead-letter queue</Badge>
    ) : (
        <Badge tone="good" dot>
            Active
        </Badge>
    );
}
