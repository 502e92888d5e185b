// The URLs that send to a room's queues, with the requests that have arrived.

import {
    type IncomingWebhook,
    IncomingWebhookSettings_Sender as Sender,
    type WebhookArrival,
} from "conclave-client/api";
import { Pencil, Plus, RotateCcw, Webhook } from "lucide-react";
import type { ReactNode } from "react";

import {
    address,
    cli,
    formatBytes,
    formatDateTime,
    operands,
    paths,
    raw,
    setParams,
    shortName,
    usePages,
    useRead,
    useRoom,
} from "../../data";
import {
    Action,
    Badge,
    type Changes,
    Code,
    type Column,
    Columns,
    Edit,
    Empty,
    Facts,
    Link,
    Loaded,
    Panel,
    Select,
    TextField,
    ValueView,
} from "../../ui";
import {
    Annotations,
    CURRENT,
    History,
    Named,
    RecordMenu,
    Records,
    Status,
    creation,
    timeColumn,
    useNewSecret,
} from "../records/Records";
import { SCOPE } from "./Deliveries";

const SENDERS = [
    { id: "STANDARD", label: "Standard Webhooks" },
    { id: "GITHUB", label: "GitHub" },
    { id: "STRIPE", label: "Stripe" },
    { id: "SLACK", label: "Slack" },
    { id: "META", label: "Meta" },
    { id: "MICROSOFT_GRAPH", label: "Microsoft Graph" },
    { id: "BEARER", label: "Bearer token" },
] as const;
const idOf = ({ name }: { name: string }) => name.split("/").at(-1)!;
const senderOf = ({ settings }: IncomingWebhook) => SENDERS.find(({ id }) => Sender[id] === settings?.sender)?.label;
const COLUMNS: Column<IncomingWebhook>[] = [
    { title: "Webhook", cell: (row) => <Named icon={Webhook} name={idOf(row)} /> },
    { title: "Sender", wideOnly: true, cell: senderOf },
    { title: "Queue", wideOnly: true, cell: (row) => row.settings?.queue },
    { title: "State", width: 76, cell: (row) => <Status paused={row.settings?.paused} /> },
];
const ARRIVALS: Column<WebhookArrival>[] = [
    {
        title: "Result",
        cell: ({ status, duplicate }) => (
            <Badge tone={status >= 300 ? "bad" : duplicate ? "neutral" : "good"} dot>
                {status >= 300 ? `Refused with ${status}` : duplicate ? "Duplicate" : "Accepted"}
            </Badge>
        ),
    },
    { title: "Size", width: 76, align: "right", cell: (row) => (row.verified ? formatBytes(row.sizeBytes) : "–") },
    timeColumn("Time", (row) => row.receiveTime),
];

export function Incoming({ tabs }: { tabs: ReactNode }) {
    const { room, parent } = useRoom();
    const read = usePages("listIncomingWebhooks", { parent }, (page) => page.incomingWebhooks, CURRENT);
    const code = cli("webhooks", "incoming", "create", room, "pushes", "--queue", "jobs", "--sender", "github");
    return (
        <Records<IncomingWebhook>
            title="Incoming webhooks"
            tabs={tabs}
            param="webhook"
            read={read}
            rows={read.rows}
            idOf={idOf}
            columns={COLUMNS}
            create={<EditWebhook />}
            empty={
                <Empty icon={Webhook} title="No incoming webhooks yet" code={code}>
                    An incoming webhook is a URL that verifies each request, and sends it to a queue.
                </Empty>
            }
            panel={(webhook, onClose) => <WebhookPanel key={webhook.uid} webhook={webhook} onClose={onClose} />}
        />
    );
}

function WebhookPanel({ webhook, onClose }: { webhook: IncomingWebhook; onClose(): void }) {
    const { room } = useRoom();
    const { name } = webhook;
    const id = shortName(name);
    const { queue, paused, annotations } = webhook.settings!;
    const arrivals = usePages("listWebhookArrivals", { parent: name }, (page) => page.arrivals, CURRENT);
    const footer = (
        <RecordMenu
            label="Webhook actions"
            scope={SCOPE}
            paused={paused}
            command={(verb) => cli("webhooks", "incoming", verb, operands(room, id))}
            record={webhook}
            read={() => readWebhook(name)}
            pause={(paused, etag) =>
                raw.updateIncomingWebhook({ name, etag, settings: { paused }, updateMask: { paths: ["paused"] } })
            }
            loses={`The URL of ${id}, its secret and its arrivals are lost. Items that it has sent stay.`}
            remove={(etag) => raw.deleteIncomingWebhook({ name, etag }).then(onClose)}
        >
            <EditWebhook webhook={webhook} />
        </RecordMenu>
    );
    return (
        <Panel title={id} note={<Status paused={paused} />} footer={footer} onClose={onClose}>
            <Code code={address + webhook.path} />
            <Facts
                facts={{
                    Sender: senderOf(webhook),
                    Queue: <Link to={paths.queue(room, queue)}>{queue}</Link>,
                    Created: creation(webhook),
                }}
            />
            <Annotations annotations={annotations} />
            <History<WebhookArrival>
                title="Arrivals"
                read={arrivals}
                idOf={idOf}
                columns={ARRIVALS}
                empty="No request in the last 7 days."
                detail={(arrival) => <Arrival webhook={webhook} arrival={arrival} />}
            />
        </Panel>
    );
}

function Arrival({ webhook, arrival }: { webhook: IncomingWebhook; arrival: WebhookArrival }) {
    const { room } = useRoom();
    const { name, verified, replayTime } = arrival;
    const whole = useRead(["arrival", name], (signal) => readArrival(name, signal), { enabled: verified });
    return (
        <>
            <Facts
                facts={{
                    Reason: arrival.error,
                    Received: formatDateTime(arrival.receiveTime),
                    From: arrival.address,
                    "Event id": arrival.eventId,
                    "Media type": arrival.contentType,
                    Replayed: replayTime && formatDateTime(replayTime),
                }}
            />
            {verified && (
                <>
                    <Loaded read={whole}>
                        {({ body, headers }) => (
                            <ValueView title="Body" value={body} headers={headers} fileName={idOf(arrival)} />
                        )}
                    </Loaded>
                    <div className="inline wrap">
                        <Action
                            direct="labelled"
                            label="Replay"
                            icon={RotateCcw}
                            scope={[SCOPE, `queues.read=${arrival.queue}`, `queues.send=${webhook.settings?.queue}`]}
                            done="The item is in its queue"
                            command={cli(
                                "webhooks",
                                "incoming",
                                "replay",
                                operands(room, idOf(webhook), idOf(arrival)),
                            )}
                            run={() => raw.replayWebhookArrival({ name })}
                        />
                    </div>
                </>
            )}
        </>
    );
}

async function readArrival(name: string, signal: AbortSignal) {
    let body = new Blob();
    for (;;) {
        const part = await raw.getWebhookArrival({ name, offset: BigInt(body.size) }, { signal });
        body = new Blob([body, part.body.slice()]);
        if (part.body.length === 0 || body.size >= part.arrival!.sizeBytes)
            return { body: new Uint8Array(await body.arrayBuffer()), headers: part.arrival!.headers };
    }
}

async function readWebhook(name: string): Promise<IncomingWebhook | undefined> {
    return (await raw.getIncomingWebhook({ name })).incomingWebhook;
}

function draftOf(webhook?: IncomingWebhook) {
    const sender = "STANDARD" as (typeof SENDERS)[number]["id"];
    return { id: webhook ? idOf(webhook) : "", queue: webhook?.settings?.queue ?? "", sender, secret: "" };
}

type WebhookChanges = Changes<IncomingWebhook | undefined, ReturnType<typeof draftOf>>;

function EditWebhook({ webhook }: { webhook?: IncomingWebhook }) {
    const { room, parent } = useRoom();
    const [dialog, showSecret] = useNewSecret("Enter it at the sender.");
    const save = async ({ seen, draft: { id, queue, sender, secret } }: WebhookChanges) => {
        const name = `${parent}/incomingWebhooks/${id}`;
        if (seen) {
            await raw.updateIncomingWebhook({ name, settings: { queue }, secret, etag: seen.etag });
        } else {
            const settings = { queue, sender: Sender[sender] };
            const created = await raw.createIncomingWebhook({ name, settings, secret });
            if (!secret) showSecret(created.secret);
        }
        setParams({ webhook: id });
    };
    const command = ({ draft: { id, queue, sender, secret } }: WebhookChanges) => {
        const flags = [
            `--queue=${queue}`,
            !webhook && `--sender=${sender.toLowerCase()}`,
            secret !== "" && "--secret-file=-",
        ];
        return cli("webhooks", "incoming", webhook ? "update" : "create", flags, operands(room, id));
    };
    return (
        <>
            <Edit
                {...(webhook
                    ? { label: "Edit…", icon: Pencil, read: () => readWebhook(webhook.name) }
                    : { label: "New webhook", submit: "Create", icon: Plus, variant: "primary" })}
                scope={SCOPE}
                record={webhook}
                draftOf={draftOf}
                command={command}
                save={save}
            >
                {({ bind }) => (
                    <>
                        <Columns>
                            <TextField required label="Name" disabled={Boolean(webhook)} {...bind("id")} />
                            <TextField required label="Queue" {...bind("queue")} />
                        </Columns>
                        {!webhook && <Select label="Sender" options={SENDERS} {...bind("sender")} />}
                        <TextField
                            type="password"
                            autoComplete="new-password"
                            label="Secret"
                            hint={`${webhook ? "Empty to keep the secret." : "Empty for a random one; Stripe, Slack and Meta choose their own."} The copied command reads it from standard input.`}
                            {...bind("secret")}
                        />
                    </>
                )}
            </Edit>
            {dialog}
        </>
    );
}
