// One item: its body, and its deliveries from the newest to the send.

import { ItemNotFound } from "conclave-client";
import {
    DeadLetter_Reason as Reason,
    ItemState,
    type Job,
    JobState,
    FailedDelivery_Kind as Kind,
    type QueueItem,
} from "conclave-client/api";

import { formatDateTime, paths, useCall, useRoom } from "../../data";
import { Badge, CopyButton, Empty, Facts, Link, Loaded, Panel, Section, ValueView } from "../../ui";
import { JobLink, useJobOf } from "../jobs/JobLink";
import { formatMoment } from "./Causes";
import { HistoryEntry } from "./HistoryEntry";
import { DeleteAction, RedriveAction } from "./Selection";
import { SendAction } from "./SendAction";
import { VIEWS } from "./views";

interface Props {
    queue: string;
    number: bigint;
    onClose(): void;
    onPrevious?: () => void;
    onNext?: () => void;
}

export function ItemPanel({ queue, number, ...moves }: Props) {
    const parent = `${useRoom().parent}/queues/${queue}`;
    const read = useCall("getItem", { parent, item: number }, { live: ["queues"] });
    const item = read.data?.item;
    const origin = item?.deadLetter ?? { queue, item: number };
    const job = useJobOf(origin.queue, origin.item);
    const isGone = read.error instanceof ItemNotFound;
    const selection = { parent, items: [number] };
    const status = isGone
        ? "Left the queue"
        : item?.deadLetter
          ? "Dead letter"
          : job?.state === JobState.PARKED
            ? "Parked"
            : VIEWS.find(({ state }) => state === item?.state)?.label;
    const actions = item?.deadLetter ? (
        <>
            <SendAction queue={item.deadLetter.queue} replaces={{ queue, item }} isGone={isGone} />
            {!isGone && <RedriveAction label="Redrive this one" selection={selection} what="This dead letter" />}
        </>
    ) : (
        <DeleteAction selection={selection} what={`Item #${number}`} />
    );
    const missing = isGone ? (
        <Empty title="This item is gone">It was acknowledged, redriven or deleted.</Empty>
    ) : (
        <Loaded read={read}>{() => null}</Loaded>
    );
    return (
        <Panel
            {...moves}
            title={`Item #${number}`}
            note={status && <Badge tone={item?.deadLetter && !isGone ? "bad" : "neutral"}>{status}</Badge>}
            footer={item && (item.deadLetter || !isGone) && item.state !== ItemState.LEASED && actions}
        >
            {item ? <Details item={item} job={job} /> : missing}
        </Panel>
    );
}

function Details({ item, job }: { item: QueueItem; job?: Job }) {
    const { room } = useRoom();
    const { deadLetter } = item;
    const isParked = job?.state === JobState.PARKED;
    const { body, headers, group, priority, messageId } = item.content!;
    const trace = /^\w\w-(\w{32})-/.exec(headers.traceparent ?? "")?.[1];
    const facts = {
        Origin: deadLetter && (
            <Link to={paths.queue(room, deadLetter.queue)}>{`${deadLetter.queue} #${deadLetter.item}`}</Link>
        ),
        Reason: deadLetter && (deadLetter.reason === Reason.REJECTED ? "Rejected" : "Out of attempts"),
        Job: job && <JobLink id={job.id} />,
        Group: deadLetter?.group || group,
        Priority: priority || "",
        "Message id": messageId,
        "Ready at": isParked ? "the end of a wait" : item.readyTime && formatDateTime(item.readyTime),
        "Expires at": item.expireTime && formatDateTime(item.expireTime),
    };
    const earlier = item.attempts - (item.consumer ? 1 : 0);
    return (
        <>
            <ValueView title="Body" value={body} headers={headers} fileName={`item-${item.item}`} />
            {Object.values(facts).some(Boolean) && <Facts facts={facts} />}
            <Section
                title="Delivery history"
                actions={
                    trace && (
                        <CopyButton variant="link" text={trace}>
                            Copy trace id
                        </CopyButton>
                    )
                }
            >
                <ol className="queues-history">
                    {item.consumer && (
                        <HistoryEntry
                            mark={item.attempts}
                            tone="accent"
                            title={`Leased by ${item.consumer}`}
                            note={`until ${formatMoment(item.leaseEndTime)}`}
                        />
                    )}
                    {earlier > 0 && (
                        <HistoryEntry
                            mark={earlier}
                            {...(isParked
                                ? { tone: "violet", title: "Delivered, and parked" }
                                : { tone: "warn", title: "Delivered, but not acknowledged" })}
                        />
                    )}
                    {item.deadLetter?.failures
                        .toReversed()
                        .map(({ attempt, kind, reason, consumer, time }) =>
                            kind === Kind.LEASE_ENDED ? (
                                <HistoryEntry
                                    key={attempt}
                                    mark={attempt}
                                    tone="warn"
                                    title={reason || "Lease expired"}
                                    note={`held by ${consumer}`}
                                    time={time}
                                />
                            ) : (
                                <HistoryEntry
                                    key={attempt}
                                    mark={attempt}
                                    tone="bad"
                                    title={reason || "No reason given"}
                                    note={`${kind === Kind.NACKED ? "nacked" : "rejected"} by ${consumer}`}
                                    time={time}
                                />
                            ),
                        )}
                    <HistoryEntry
                        mark="+"
                        title={`Sent by ${item.sender}${item.deadLetter ? ` as ${item.deadLetter.queue} #${item.deadLetter.item}` : ""}`}
                        time={item.sendTime}
                    />
                </ol>
            </Section>
        </>
    );
}
