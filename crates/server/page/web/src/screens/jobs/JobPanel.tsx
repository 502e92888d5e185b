// One job: its state, result, steps and waits, and the actions on it.

import "../queues/queues.css";
import "./jobs.css";

import { JobNotFound } from "conclave-client";
import { type Job, JobState } from "conclave-client/api";
import { CircleStop, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import { cli, formatDateTime, operands, paths, plural, raw, useCall, useRoom } from "../../data";
import { Action, Change, Empty, Facts, Link, Loaded, Panel, ValueView } from "../../ui";
import { JobLink, partsOf } from "./JobLink";
import { POLLED } from "./polling";
import { SignalActions } from "./SignalActions";
import { StateBadge } from "./StateBadge";
import { Outcome, Steps, useSteps } from "./Steps";
import { useStreamsOf } from "./streamEnd";

export const PANEL_WIDTH = "420px";
const ENDED = [JobState.COMPLETE, JobState.FAILED, JobState.CANCELLED];
const MAX_NAMED_WAITS = 3;

const stateOf = ({ state, etag }: Job) => ({ state: JobState[state], etag });

interface Props {
    id: string;
    /** The signal that the forms propose. Default: that of the first open wait. */
    signal?: string;
    onClose(): void;
}

export function JobPanel({ id, signal, onClose }: Props): ReactNode {
    const { name, ...action } = useJobAction("delete", id);
    const read = useCall("getJob", { name }, POLLED);
    const job = read.data?.job;
    const steps = useSteps(name, job);
    const isGone = read.error instanceof JobNotFound;
    const hasEnded = job && (isGone || ENDED.includes(job.state));
    // An open form keeps its draft if the job ends meanwhile.
    const [wasActive, setWasActive] = useState(false);
    if (job && !hasEnded && !wasActive) setWasActive(true);
    const redriven = job?.state === JobState.FAILED ? " A redrive of its dead letter then runs all steps again." : "";
    const footer = job && (
        <>
            {hasEnded ? (
                <Change
                    label="Delete…"
                    icon={Trash2}
                    {...action}
                    disabled={isGone}
                    loses={`The result of ${id} is lost.${redriven}`}
                    record={stateOf(job)}
                    read={async () => stateOf((await raw.getJob({ name })).job!)}
                    run={({ etag }) => raw.deleteJob({ name, etag }).then(onClose)}
                />
            ) : (
                <CancelJob id={id} />
            )}
            {wasActive && <SignalActions job={job} steps={steps.rows} proposed={signal} hasEnded={Boolean(hasEnded)} />}
        </>
    );
    return (
        <Panel
            autoFocus
            title={id}
            note={job && !isGone && <StateBadge state={JobState[job.state]} />}
            footer={footer}
            onClose={onClose}
        >
            {isGone ? (
                <Empty title="This job has no record">It has expired, or was deleted.</Empty>
            ) : (
                <Loaded read={read}>
                    {({ job }) =>
                        job && (
                            <>
                                {job.result && <ValueView title="Result" value={job.result.data} />}
                                {job.progress && <ValueView title="Progress" value={job.progress.data} />}
                                <JobFacts job={job} />
                                <Steps read={steps} />
                            </>
                        )
                    }
                </Loaded>
            )}
        </Panel>
    );
}

export function CancelJob({ id }: { id: string }): ReactNode {
    const { name, ...action } = useJobAction("cancel", id);
    return (
        <Action
            label="Cancel job…"
            icon={CircleStop}
            {...action}
            loses={`${id} stops, and commits nothing. Its children that have not ended are cancelled too.`}
            run={() => raw.cancelJob({ name })}
        />
    );
}

function JobFacts({ job }: { job: Job }): ReactNode {
    const { room } = useRoom();
    const { queue, item } = partsOf(job.id);
    const streams = useStreamsOf(job.id, job.state);
    const hasFailed = job.state === JobState.FAILED;
    const unnamed = job.waits.length - MAX_NAMED_WAITS;
    const facts = {
        Parked: job.waits.length > 0 && (
            <>
                {job.waits.slice(0, MAX_NAMED_WAITS).map((wait) => (
                    <div key={wait.name}>
                        <Outcome step={wait} />
                    </div>
                ))}
                {unnamed > 0 && <div>and {plural(unnamed, "more wait")}</div>}
                {job.waits.length > 1 && <div className="muted small">The first end wakes the job.</div>}
            </>
        ),
        Error: job.error,
        Parent: job.parent && <JobLink id={job.parent} />,
        Item: ENDED.includes(job.state) ? (
            hasFailed && <Link to={paths.queue(room, queue, { state: "dead" })}>Dead letters of {queue}</Link>
        ) : (
            <Link to={paths.queue(room, queue, { item })}>
                {queue} #{item}
            </Link>
        ),
        Streams:
            streams.length > 0 &&
            streams.map((path) => (
                <div key={path}>
                    <Link className="mono" to={paths.room(room, "streams", { path })}>
                        {path}
                    </Link>
                </div>
            )),
        // A wake is a delivery too, but uses no attempt.
        Deliveries: job.attempt || undefined,
        Sender: job.sender,
        "Kept until":
            job.expireTime && formatDateTime(job.expireTime) + (hasFailed ? ", and while it has a dead letter" : ""),
    };
    return <Facts facts={facts} />;
}

function useJobAction(verb: string, id: string): { name: string; scope: string; command: string } {
    const { room, parent } = useRoom();
    return {
        name: `${parent}/jobs/${id}`,
        scope: `queues.send=${partsOf(id).queue}`,
        command: cli("room", "jobs", verb, operands(room, id)),
    };
}
