// The webhooks that get a room's events: its own, and those of the whole project.

import type { Webhook } from "conclave-client/api";
import { Pencil, Plus, Webhook as WebhookIcon } from "lucide-react";
import { type ReactNode, useMemo } from "react";

import { caller, cli, formatDateTime, raw, setParams, shortName, usePages, useParam, useRoom } from "../../data";
import {
    Action,
    Badge,
    type Changes,
    Checkbox,
    type Column,
    Edit,
    Empty,
    ErrorNote,
    Facts,
    Panel,
    TextField,
} from "../../ui";
import { useDraft } from "../access/grants";
import { AbsentWorker } from "../records/AbsentWorker";
import { Annotations, CURRENT, Named, RecordMenu, Records, Status, creation, useNewSecret } from "../records/Records";
import { Deliveries, SCOPE, useDeliveries, webhookCli } from "./Deliveries";

/** Longer than the default of `worker.webhook_timeout`, for which a running attempt looks overdue. */
const PATIENCE_MS = 20_000;
const isOfProject = ({ name }: Webhook) => name.startsWith("rooms/-/");
const idOf = (webhook: Webhook) => (isOfProject(webhook) ? "-/" : "") + shortName(webhook.name);
const statusOf = (row: Webhook) => <Status paused={row.settings?.paused} isFailing={Boolean(row.failingSinceTime)} />;
const COLUMNS: Column<Webhook>[] = [
    {
        title: "Webhook",
        cell: (row) => (
            <Named icon={WebhookIcon} name={shortName(row.name)}>
                {isOfProject(row) && <Badge>Project</Badge>}
                {!row.makersRecorded && <Badge tone="warn">No maker</Badge>}
            </Named>
        ),
    },
    { title: "URL", className: "mono muted", wideOnly: true, cell: (row) => row.settings?.url },
    { title: "Events", width: "0.7fr", wideOnly: true, cell: (row) => row.settings?.events.join(", ") },
    { title: "State", width: 76, cell: statusOf },
];

export function Outgoing({ tabs }: { tabs: ReactNode }) {
    const { room, parent } = useRoom();
    const own = usePages("listWebhooks", { parent }, (page) => page.webhooks, CURRENT);
    // One page holds all webhooks of a project.
    const all = usePages("listWebhooks", { parent: "rooms/-", pageSize: 1000 }, (page) => page.webhooks, {
        ...CURRENT,
        enabled: !caller.room,
    });
    const rows = useMemo(() => [...all.rows.filter(isOfProject), ...own.rows], [all.rows, own.rows]);
    const [id] = useParam("webhook");
    const deliveries = useDeliveries(rows.find((row) => idOf(row) === id)?.name);
    const code = cli(
        "webhooks",
        "create",
        "audit",
        "--room",
        room,
        "--url",
        "https://example.com/hook",
        "--events",
        "file.*",
    );
    return (
        <Records
            title="Outgoing webhooks"
            tabs={tabs}
            param="webhook"
            read={own}
            rows={rows}
            idOf={idOf}
            columns={COLUMNS}
            create={<Create />}
            notice={
                <AbsentWorker
                    loss="No event is sent."
                    waiting={deliveries.rows.map((row) => row.nextAttemptTime)}
                    patienceMs={PATIENCE_MS}
                />
            }
            empty={
                <Empty icon={WebhookIcon} title="No outgoing webhooks yet" code={code}>
                    An outgoing webhook posts the room's events to a web server.
                </Empty>
            }
            panel={(webhook, onClose) => (
                <WebhookPanel key={webhook.uid} webhook={webhook} onClose={onClose}>
                    <Deliveries webhook={webhook} read={deliveries} />
                </WebhookPanel>
            )}
        />
    );
}

function WebhookPanel({ webhook, onClose, children }: { webhook: Webhook; onClose(): void; children: ReactNode }) {
    const { name, failingSinceTime, previousSecretExpireTime } = webhook;
    const settings = webhook.settings!;
    const footer = (
        <RecordMenu
            label="Webhook actions"
            scope={SCOPE}
            paused={settings.paused}
            command={(verb) => webhookCli(verb, name)}
            record={webhook}
            read={() => readWebhook(name)}
            pause={(paused, etag) =>
                raw.updateWebhook({ name, etag, settings: { paused }, updateMask: { paths: ["paused"] } })
            }
            loses={`${shortName(name)} ends${isOfProject(webhook) ? " for all rooms" : ""}. Its secret and its deliveries are lost.`}
            remove={(etag) => raw.deleteWebhook({ name, etag }).then(onClose)}
        >
            <EditWebhook webhook={webhook} />
        </RecordMenu>
    );
    return (
        <Panel title={shortName(name)} note={statusOf(webhook)} footer={footer} onClose={onClose}>
            <ErrorNote error={webhook.pauseReason} />
            <Facts
                facts={{
                    URL: <span className="mono">{settings.url}</span>,
                    Events: settings.events.join(", "),
                    Rooms: isOfProject(webhook) && "All of the project",
                    "Limited by scopes": webhook.scopes.join(", "),
                    Format: settings.meshagent && "MeshAgent",
                    Authorization: webhook.sendsAuthorization && "Sent, and never shown",
                    "Old secret ends": previousSecretExpireTime && formatDateTime(previousSecretExpireTime),
                    "Failing since": failingSinceTime && formatDateTime(failingSinceTime),
                    Maker: !webhook.makersRecorded && "Not recorded: no revocation pauses it until you save it again",
                    Created: creation(webhook),
                }}
            />
            <Annotations annotations={settings.annotations} />
            {children}
        </Panel>
    );
}

function Create() {
    const { room } = useRoom();
    const { draft, bind, reset } = useDraft({ id: "", url: "", events: "", isForAll: false });
    const [dialog, showSecret] = useNewSecret("The receiver verifies each request with it.");
    const name = `rooms/${draft.isForAll ? "-" : room}/webhooks/${draft.id}`;
    const settings = { url: draft.url, events: typesOf(draft.events) };
    const create = async () => {
        const { webhook, secret } = await raw.createWebhook({ name, settings });
        setParams({ webhook: idOf(webhook!) });
        showSecret(secret);
    };
    return (
        <>
            <Action
                label="New webhook"
                submit="Create"
                icon={Plus}
                variant="primary"
                scope={SCOPE}
                onOpen={reset}
                command={webhookCli("create", name, [`--url=${settings.url}`, `--events=${settings.events}`])}
                run={create}
            >
                <TextField required label="Name" {...bind("id")} />
                <TextField {...URL_FIELD} {...bind("url")} />
                <TextField {...EVENTS_FIELD} {...bind("events")} />
                {!caller.room && <Checkbox label="For all rooms of the project" {...bind("isForAll")} />}
            </Action>
            {dialog}
        </>
    );
}

const URL_FIELD = { label: "URL", type: "url", mono: true, required: true, placeholder: "https://example.com/hook" };
const EVENTS_FIELD = {
    label: "Events",
    mono: true,
    required: true,
    hint: "With commas between them, such as room.*, run.*, participant.*, file.*, item.dead_lettered",
};
const typesOf = (text: string) => text.split(/[\s,]+/).filter(Boolean);

async function readWebhook(name: string): Promise<Webhook | undefined> {
    return (await raw.getWebhook({ name })).webhook;
}

function draftOf({ settings }: Webhook) {
    return { url: settings!.url, events: settings!.events.join(", "), authorization: "" };
}

type WebhookChanges = Changes<Webhook, ReturnType<typeof draftOf>>;

/** The header must be given again with a new URL. */
function authorizationOf({ seen, draft, changed }: WebhookChanges): string | undefined {
    return changed.includes("url") && seen.sendsAuthorization ? draft.authorization : undefined;
}

function save(changes: WebhookChanges) {
    const { seen, draft, changed } = changes;
    return raw.updateWebhook({
        name: seen.name,
        etag: seen.etag,
        settings: { url: draft.url, events: typesOf(draft.events) },
        updateMask: { paths: changed.includes("url") ? ["url", "events"] : ["events"] },
        authorization: authorizationOf(changes),
    });
}

function commandOf(changes: WebhookChanges): string {
    const { seen, draft, changed } = changes;
    const authorization = authorizationOf(changes);
    return webhookCli("update", seen.name, [
        changed.includes("url") && `--url=${draft.url}`,
        `--events=${typesOf(draft.events)}`,
        authorization !== undefined && (authorization ? "--authorization-file=-" : "--no-authorization"),
    ]);
}

function EditWebhook({ webhook }: { webhook: Webhook }) {
    return (
        <Edit
            label="Edit…"
            icon={Pencil}
            scope={SCOPE}
            savesUnchanged={!webhook.makersRecorded}
            record={webhook}
            read={() => readWebhook(webhook.name)}
            draftOf={draftOf}
            command={commandOf}
            save={save}
        >
            {(form) => (
                <>
                    <TextField {...URL_FIELD} {...form.bind("url")} />
                    <TextField {...EVENTS_FIELD} {...form.bind("events")} />
                    {authorizationOf(form) !== undefined && (
                        <TextField
                            type="password"
                            label="Authorization"
                            hint="The header for the new URL; empty for none. The copied command reads it from standard input."
                            {...form.bind("authorization")}
                        />
                    )}
                </>
            )}
        </Edit>
    );
}
