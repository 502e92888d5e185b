// The records of a queue's jobs: their progress, results and cancellation.

import { type Job, JobState } from "conclave-client/api";
import { CircleStop, ListChecks, Trash2 } from "lucide-react";
import type { ReactNode } from "react";

import { cli, formatDateTime, operands, preview, raw, useCall, usePages, useParam, useRoom } from "../../data";
import { Action, Card, type Column, Empty, Facts, Loaded, Panel, Split, Table, ValueView } from "../../ui";
import { StateBadge } from "./StateBadge";

const POLLED = { everyMs: 2000 };
const COLUMNS: Column<Job>[] = [
    { title: "Job", className: "mono", cell: ({ id }) => id },
    { title: "State", width: 100, cell: ({ state }) => <StateBadge state={JobState[state]} /> },
    {
        title: "Progress or error",
        width: "2fr",
        className: "mono muted",
        cell: ({ error, progress }) => error || (progress && preview(progress.data)),
    },
    { title: "Sender", width: 112, wideOnly: true, cell: ({ sender }) => sender },
];

export function Jobs({ queue }: { queue: string }): ReactNode {
    const { room, parent } = useRoom();
    const [id, setId] = useParam("job");
    const listed = usePages("listJobs", { parent: `${parent}/queues/${queue}` }, (page) => page.jobs, POLLED);
    const empty = (
        <Empty
            icon={ListChecks}
            title="No job has a record"
            code={cli("room", "queue", "send", "--keep-result=1h", operands(room, queue, "hello"))}
        >
            A job has a record if its sender asks for the result.
        </Empty>
    );
    return (
        <Split side={id && <JobPanel key={id} id={id} onClose={() => setId("")} />}>
            <Card fill title="Jobs">
                <Table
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

export function CancelJob({ id }: { id: string }): ReactNode {
    const { name, ...action } = useJobAction("cancel", id);
    return (
        <Action
            label="Cancel job…"
            icon={CircleStop}
            {...action}
            loses={`${id} stops, and commits nothing.`}
            run={() => raw.cancelJob({ name })}
        />
    );
}

function JobPanel({ id, onClose }: { id: string; onClose(): void }): ReactNode {
    const { name, ...action } = useJobAction("delete", id);
    const read = useCall("getJob", { name }, POLLED);
    const remove = (
        <Action
            label="Delete…"
            icon={Trash2}
            {...action}
            loses={`The result of ${id} is lost.`}
            run={() => raw.deleteJob({ name }).then(onClose)}
        />
    );
    return (
        <Panel
            title={id}
            footer={read.data && (read.data.job?.expireTime ? remove : <CancelJob id={id} />)}
            onClose={onClose}
        >
            <Loaded read={read}>
                {({ job }) =>
                    job && (
                        <>
                            {job.result && <ValueView title="Result" value={job.result.data} />}
                            {job.progress && <ValueView title="Progress" value={job.progress.data} />}
                            <Facts
                                facts={{
                                    State: <StateBadge state={JobState[job.state]} />,
                                    Error: job.error,
                                    Attempt: job.attempt || undefined,
                                    Sender: job.sender,
                                    "Kept until": job.expireTime && formatDateTime(job.expireTime),
                                }}
                            />
                        </>
                    )
                }
            </Loaded>
        </Panel>
    );
}

function useJobAction(verb: string, id: string): { name: string; scope: string; command: string } {
    const { room, parent } = useRoom();
    return {
        name: `${parent}/jobs/${id}`,
        scope: `queues.send=${id.replace(/-\d+$/, "")}`,
        command: cli("room", "jobs", verb, operands(room, id)),
    };
}
