// The records of a queue's jobs.

import { type Job, JobState } from "conclave-client/api";
import { ListChecks, SearchX } from "lucide-react";
import type { ReactNode } from "react";

import { cli, operands, plural, preview, useParam, useRoom } from "../../data";
import { Button, Card, type Column, Empty, Select, Split, Table } from "../../ui";
import { JobPanel, PANEL_WIDTH } from "./JobPanel";
import { usePolledList } from "./polling";
import { StateBadge } from "./StateBadge";

const STATES = [
    { id: "", label: "All states" },
    ...["Waiting", "Running", "Parked", "Complete", "Failed", "Cancelled"].map((label) => ({
        id: label.toLowerCase(),
        label,
    })),
];
const COLUMNS: Column<Job>[] = [
    { title: "Job", className: "mono", cell: ({ id }) => id },
    { title: "State", width: 100, cell: ({ state }) => <StateBadge state={JobState[state]} /> },
    { title: "Progress or error", width: "2fr", className: "mono muted", cell: noteOf },
    { title: "Sender", width: 112, wideOnly: true, cell: ({ sender }) => sender },
];

export function Jobs({ queue }: { queue: string }): ReactNode {
    const { room, parent } = useRoom();
    const [id, setId] = useParam("job");
    const [only, setOnly] = useParam("only");
    const state = STATES.some(({ id }) => id && id === only)
        ? JobState[only.toUpperCase() as keyof typeof JobState]
        : undefined;
    const request = { parent: `${parent}/queues/${queue}`, state, newestFirst: true };
    const listed = usePolledList("listJobs", request, (page) => page.jobs);
    const empty = state ? (
        <Empty
            icon={SearchX}
            title="No job has this state"
            actions={<Button onClick={() => setOnly("")}>Show all</Button>}
        />
    ) : (
        <Empty
            icon={ListChecks}
            title="No job has a record"
            code={cli("room", "queue", "send", "--keep-result=1h", operands(room, queue, "hello"))}
        >
            A job has a record if its sender asks for the result, or once it has a step or a wait.
        </Empty>
    );
    return (
        <Split sideWidth={PANEL_WIDTH} side={id && <JobPanel key={id} id={id} onClose={() => setId("")} />}>
            <Card
                fill
                title="Jobs"
                note="newest first"
                actions={<Select bare label="State of the jobs" options={STATES} value={only} onChange={setOnly} />}
            >
                <Table
                    key={only}
                    label="Jobs"
                    read={listed}
                    rows={listed.rows}
                    keyOf={(job) => job.id}
                    columns={COLUMNS}
                    selected={id}
                    onOpen={(job) => setId(job.id)}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

function noteOf({ error, progress, openWaitCount }: Job): string {
    const waits = openWaitCount > 0 && plural(openWaitCount, "open wait");
    return error || [waits, progress && preview(progress.data)].filter(Boolean).join(" · ");
}
