// A job's steps in the order of their ends, and then its open waits.

import { fromBinary } from "@bufbuild/protobuf";
import {
    CommitRequestSchema,
    type Job,
    type JobStep,
    type JobValue,
    JobStep_Kind as Kind,
    JobStep_State as State,
} from "conclave-client/api";
import { type ReactNode, useEffect, useMemo, useState } from "react";

import { type Pages, formatDateTime, plural, toMs, useNextPage, usePages } from "../../data";
import { Button, ErrorNote, Section, type Tone, ValueView } from "../../ui";
import { HistoryEntry } from "../queues/HistoryEntry";
import { JobLink } from "./JobLink";

/** Steps come with their values, so further pages load only on request. */
const AUTOMATIC_PAGES = 5;
const PAGE_SIZE = 1000;
/** Number of steps that are drawn at first, and that each request for earlier ones adds. */
const SHOWN = 100;
/** The libraries store a step that wrote to streams as a `CommitRequest`, whose last write has the result. */
const STEP_WITH_APPENDS = "application/vnd.conclave.step+protobuf";
const TONES: Partial<Record<State, Tone>> = {
    [State.OPEN]: "violet",
    [State.COMPLETE]: "good",
    [State.FAILED]: "bad",
    [State.TIMED_OUT]: "warn",
};

/** Reads the steps again only when the job shows a change, because their values may be large. */
export function useSteps(name: string, job: Job | undefined): Pages<JobStep> {
    const version = job && [job.lastStep, job.openWaitCount, job.attempt, job.state].join();
    const read = usePages("listJobSteps", { parent: name, pageSize: PAGE_SIZE }, (page) => page.steps, {
        enabled: Boolean(job),
    });
    const [readVersion, setReadVersion] = useState<string>();
    const isDue = version !== readVersion && !read.isFetching;
    useEffect(() => {
        if (version !== undefined && readVersion === undefined) return setReadVersion(version);
        if (!isDue) return;
        setReadVersion(version);
        void read.refetch();
    }, [isDue, version]);
    useNextPage(read, (read.data?.length ?? 0) < AUTOMATIC_PAGES);
    return read;
}

export function Steps({ read }: { read: Pages<JobStep> }): ReactNode {
    const [limit, setLimit] = useState(SHOWN);
    const steps = useMemo(() => read.rows.toSorted(inOrder), [read.rows]);
    if (steps.length === 0 && !read.error) return null;
    const hidden = steps.length - limit;
    return (
        <Section title="Steps and waits" note={plural(steps.length, "step") + (read.hasMore ? " so far" : "")}>
            <ErrorNote error={read.error} />
            {(hidden > 0 || read.hasMore) && (
                <div className="inline wrap">
                    {hidden > 0 && (
                        <Button small onClick={() => setLimit(limit + SHOWN)}>
                            Show {plural(Math.min(hidden, SHOWN), "earlier step")}
                        </Button>
                    )}
                    {read.hasMore && (
                        <Button small disabled={read.isFetching} onClick={read.loadMore}>
                            Load the missing steps
                        </Button>
                    )}
                </div>
            )}
            <ol className="queues-history" aria-label="Steps and waits">
                {steps.slice(-limit).map((step) => (
                    <HistoryEntry
                        key={step.name}
                        mark={step.number || (step.state === State.OPEN ? "…" : "–")}
                        tone={TONES[step.state]}
                        title={step.name}
                        note={<Outcome step={step} />}
                        time={step.time}
                    >
                        {step.value && <StepValue step={step} value={step.value} />}
                    </HistoryEntry>
                ))}
            </ol>
        </Section>
    );
}

/** Names the thing for which an open wait waits. */
export function Awaited({ wait: { kind, signal, child } }: { wait: JobStep }): ReactNode {
    if (kind === Kind.SIGNAL) return <>the signal “{signal}”</>;
    if (kind === Kind.SLEEP) return "the end of a sleep";
    return (
        <>
            the child <JobLink id={child} />
        </>
    );
}

/** Describes an open wait, or the way in which a step has ended. */
export function Outcome({ step }: { step: JobStep }): ReactNode {
    const { kind, state, signal, signaller, expireTime } = step;
    const until = expireTime && ` until ${formatDateTime(expireTime)}`;
    if (state === State.OPEN && kind === Kind.SLEEP) return `Sleeps${until}`;
    if (state === State.OPEN)
        return (
            <>
                Waits for <Awaited wait={step} />
                {until}
            </>
        );
    const end = state === State.FAILED ? "failed" : state === State.CANCELLED ? "was cancelled" : "is complete";
    switch (kind) {
        case Kind.SLEEP:
            return "Slept";
        case Kind.SIGNAL:
            if (state === State.TIMED_OUT) return `The signal “${signal}” did not come in time`;
            return `Got the signal “${signal}”${signaller && ` from ${signaller}`}`;
        case Kind.CHILD:
            return (
                <>
                    The child <JobLink id={step.child} /> {end}
                </>
            );
        default:
            return `${state === State.FAILED ? "Failed" : "Done"}${step.nested ? ", inside another step" : ""}`;
    }
}

/** Draws the value only while it is unfolded. */
function StepValue({ step, value }: { step: JobStep; value: JobValue }): ReactNode {
    const [isOpen, setOpen] = useState(false);
    const title = step.state === State.FAILED ? "Error" : "Value";
    return (
        <details className="jobs-value" onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
            <summary className="small" aria-label={`${title} of ${step.name}`}>
                {title}
            </summary>
            {isOpen && <ValueView title="" value={resultOf(value)} fileName={step.name} />}
        </details>
    );
}

function resultOf({ data, contentType }: JobValue): Uint8Array {
    if (contentType !== STEP_WITH_APPENDS) return data;
    try {
        const last = fromBinary(CommitRequestSchema, data).writes.at(-1)?.kind;
        return (last?.case === "updateJob" && last.value.result?.data) || data;
    } catch {
        // Any worker can store other bytes under this type.
        return data;
    }
}

function inOrder(a: JobStep, b: JobStep): number {
    return (
        Number(a.state === State.OPEN) - Number(b.state === State.OPEN) ||
        a.number - b.number ||
        toMs(a.time) - toMs(b.time)
    );
}
