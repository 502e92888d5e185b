// The deliveries of an outgoing webhook, each with its attempts.

import { type Webhook, type WebhookDelivery, WebhookDelivery_State as State } from "conclave-client/api";
import { Clock, RotateCcw } from "lucide-react";

import {
    type Pages,
    cli,
    formatDateTime,
    formatDuration,
    formatNumber,
    operands,
    plural,
    raw,
    shortName,
    usePages,
    useParam,
} from "../../data";
import { Action, Ago, Badge, type Column, Facts, Icon, Section, Select, toast } from "../../ui";
import { CURRENT, History, timeColumn } from "../records/Records";

export const SCOPE = "manage=webhooks";

const STATES = [
    { id: "", label: "All" },
    { id: "failed", label: "Failed", state: State.FAILED },
    { id: "pending", label: "Pending", state: State.PENDING },
    { id: "delivered", label: "Delivered", state: State.SUCCEEDED },
];
const idOf = ({ name }: WebhookDelivery) => name.split("/").at(-1)!;
const COLUMNS: Column<WebhookDelivery>[] = [
    { title: "Event", cell: (row) => row.event?.type },
    { title: "State", width: 86, cell: (row) => <Outcome {...row} /> },
    { title: "Attempts", width: 56, align: "right", wideOnly: true, cell: (row) => formatNumber(row.attemptCount) },
    timeColumn("Time", (row) => row.event?.time),
];

/** Returns a command for the webhook with this resource name. */
export function webhookCli(verb: string, name: string, flags: (string | false)[] = [], delivery?: string): string {
    const room = name.split("/")[1];
    return cli(
        "webhooks",
        verb,
        room !== "-" && `--room=${room}`,
        flags,
        operands(name.split("/").slice(3).join("/"), delivery),
    );
}

export function useDeliveries(parent: string | undefined): Pages<WebhookDelivery> {
    const [only] = useParam("only");
    const state = STATES.find(({ id }) => id === only)?.state;
    return usePages("listWebhookDeliveries", { parent, state }, (page) => page.deliveries, {
        ...CURRENT,
        enabled: Boolean(parent),
    });
}

export function Deliveries({ webhook, read }: { webhook: Webhook; read: Pages<WebhookDelivery> }) {
    const { name } = webhook;
    const isPaused = Boolean(webhook.settings?.paused);
    const [only, setOnly] = useParam("only");
    const recover = async () => {
        let count = 0n;
        let pageToken = "";
        do {
            const page = await raw.recoverWebhook({ name, pageToken });
            count += page.redeliveredCount;
            pageToken = page.nextPageToken;
        } while (pageToken);
        toast(`Sending ${plural(count, "event")} again`);
    };
    const recovery = read.rows.length > 0 && (
        <Action
            small
            label="Redeliver failed…"
            disabled={isPaused}
            icon={RotateCcw}
            scope={SCOPE}
            command={webhookCli("recover", name)}
            run={recover}
        >
            <div>All failed deliveries of {shortName(name)} are sent again, including those of a pause.</div>
        </Action>
    );
    return (
        <History
            title="Deliveries"
            read={read}
            idOf={idOf}
            columns={COLUMNS}
            actions={
                <>
                    <Select bare label="State of the deliveries" options={STATES} value={only} onChange={setOnly} />
                    {recovery}
                </>
            }
            empty={only ? "No delivery has this state." : "None yet. A delivery appears with its first attempt."}
            detail={(delivery) => <Detail webhook={name} delivery={delivery} isPaused={isPaused} />}
        />
    );
}

function Detail({ webhook, delivery, isPaused }: { webhook: string; delivery: WebhookDelivery; isPaused: boolean }) {
    const { name, event, attempts, attemptCount, nextAttemptTime } = delivery;
    return (
        <>
            <Facts
                facts={{
                    Id: <span className="mono">{idOf(delivery)}</span>,
                    Room: event?.room,
                    Participant: event?.participant,
                    ...event?.data,
                    "Next attempt": nextAttemptTime && <Ago time={nextAttemptTime} />,
                }}
            />
            <Section
                title="Attempts"
                note={attemptCount > attempts.length ? `The last ${attempts.length}` : attemptCount === 0 && "None"}
            >
                {attempts.toReversed().map(({ startTime, duration, status, error }, index) => (
                    <div key={index}>
                        <div className="inline">
                            <Icon tone={error ? "bad" : "good"} />
                            <span className="grow">
                                {status ? `Status ${status}` : "No answer"}{" "}
                                <span className="muted">after {formatDuration(duration)}</span>
                            </span>
                            <span className="row-end">{formatDateTime(startTime)}</span>
                        </div>
                        {error && <div className="muted small">{error}</div>}
                    </div>
                ))}
            </Section>
            <div className="inline wrap">
                <Action
                    direct="labelled"
                    label="Redeliver"
                    disabled={isPaused}
                    icon={RotateCcw}
                    scope={SCOPE}
                    done="A worker will send the event"
                    command={webhookCli("redeliver", webhook, [], idOf(delivery))}
                    run={() => raw.redeliverWebhook({ name })}
                />
                {isPaused && <span className="muted">A paused webhook sends nothing. Resume it first.</span>}
            </div>
        </>
    );
}

function Outcome({ state }: WebhookDelivery) {
    if (state === State.PENDING)
        return (
            <Badge tone="warn" icon={Clock}>
                Pending
            </Badge>
        );
    return (
        <Badge tone={state === State.SUCCEEDED ? "good" : "bad"} dot>
            {state === State.SUCCEEDED ? "Delivered" : "Failed"}
        </Badge>
    );
}
