// The lists of parc's dashboard.

import type { ParcAgent, ParcDefinition, ParcPoll } from "conclave-client";
import { Bot, Check, Clock, Eye, Lock, MessageSquare, ScrollText, X, Zap } from "lucide-react";
import { useId } from "react";

import { formatClock, formatDateTime, preview, usePagedRead } from "../../data";
import { Ago, Badge, Empty, Facts, Icon, ValueView, Who } from "../../ui";
import { Compose, Invoke } from "./Invoke";
import { Listing, type SectionProps } from "./Listing";
import { POLLED, type Visit, asText, commandOf, invokeCommand, jsonOf, timeOf } from "./model";

const LOG_PAGE_ROWS = 200;
const TIME = {
    title: "Time",
    width: 70,
    className: "muted",
    wideOnly: true,
    cell: (row: { updated_at: string }) => formatClock(timeOf(row.updated_at)),
};
const VALUE = {
    title: "Value",
    width: "2fr",
    className: "mono",
    cell: ({ value }: { value?: unknown }) => preview(jsonOf(value)),
};

const byId = ({ id }: { id: string }) => id;
const byNumber = ({ key }: { key: string }) => `#${key}`;
const hello = (visit: Visit) => invokeCommand(visit, "_send_message", jsonOf({ body: "hi" }));

export function Agents(props: SectionProps) {
    return (
        <Listing
            {...props}
            label="Agents"
            rows={props.visit.poll.agents}
            keyOf={byId}
            columns={[
                {
                    title: "Agent",
                    cell: (agent) => (
                        <Who
                            name={agent.id}
                            note={agent.name === "anonymous" ? agent.role : `${agent.name}, ${agent.role}`}
                        />
                    ),
                },
                { title: "Status", cell: statusOf },
                {
                    title: "Waits for",
                    width: "2fr",
                    className: "mono muted",
                    wideOnly: true,
                    cell: (agent) => agent.waiting_on,
                },
                {
                    title: "Last seen",
                    width: 90,
                    align: "right",
                    className: "muted",
                    cell: (agent) => <Ago time={timeOf(agent.last_heartbeat)} />,
                },
            ]}
            details={(agent) => <ValueView title="Agent" value={jsonOf(agent)} />}
            empty={
                <Empty icon={Bot} title="No agent has joined" code={commandOf(props.visit, "agents", { id: "ada" })} />
            }
        />
    );
}

function statusOf({ status }: ParcAgent) {
    return status === "waiting" ? (
        <Badge tone="accent" icon={Clock}>
            waiting
        </Badge>
    ) : (
        <Badge dot tone={status === "active" ? "good" : "neutral"}>
            {status}
        </Badge>
    );
}

export function State(props: SectionProps) {
    const { room, agent } = props.visit;
    const page = async (after: string) => {
        const { state = [], next } = await room.poll({ only: "state", state_after: after, view_as: agent });
        return { state, nextPageToken: next.state };
    };
    const read = usePagedRead(["parc state", useId(), agent], page, ({ state }) => state, POLLED);
    return (
        <Listing
            {...props}
            label="State"
            read={read}
            rows={read.rows}
            keyOf={({ scope, key }) => `${scope}/${key}`}
            columns={[
                { title: "Scope", width: "0.5fr", className: "muted", cell: (row) => row.scope },
                { title: "Key", cell: (row) => row.key },
                VALUE,
                {
                    title: "Changed",
                    width: 90,
                    align: "right",
                    className: "muted",
                    wideOnly: true,
                    cell: (row) => <Ago time={timeOf(row.updated_at)} />,
                },
            ]}
            details={(row) => (
                <>
                    <ValueView value={jsonOf(row.value)} />
                    <Facts
                        facts={{
                            Version: row.version,
                            Changed: formatDateTime(timeOf(row.updated_at)),
                            "Timer ends": row.timer_expires_at && <Ago time={row.timer_expires_at} />,
                        }}
                    />
                </>
            )}
            empty={
                <Empty
                    title="No state"
                    code={invokeCommand(props.visit, "_set_state", jsonOf({ key: "turn", value: 1 }))}
                />
            }
        />
    );
}

export function Views(props: SectionProps) {
    return (
        <Listing
            {...props}
            label="Views"
            rows={props.visit.poll.views}
            keyOf={byId}
            columns={[
                { title: "View", cell: byId },
                VALUE,
                {
                    title: "Expression",
                    width: "2fr",
                    className: "mono muted",
                    wideOnly: true,
                    cell: (view) => asText(view.expr),
                },
            ]}
            details={(view) => (
                <>
                    <ValueView value={jsonOf(view.value)} />
                    <Facts
                        facts={{
                            Purpose: asText(view.description),
                            Scope: view.scope,
                            Expression: <span className="mono">{asText(view.expr)}</span>,
                        }}
                    />
                </>
            )}
            empty={
                <Empty
                    icon={Eye}
                    title="No views"
                    code={invokeCommand(props.visit, "_register_view", jsonOf({ id: "players", expr: "size(agents)" }))}
                />
            }
        />
    );
}

export function ActionList(props: SectionProps) {
    const { actions = [], caller } = props.visit.poll;
    const builtIn = Object.entries(caller?.built_in ?? {}).map(([id, action]) => ({ ...action, id }));
    return (
        <Listing
            {...props}
            label="Actions"
            rows={[...actions, ...builtIn.filter(({ id }) => !actions.some((own) => own.id === id))]}
            keyOf={byId}
            columns={[
                {
                    title: "Action",
                    cell: ({ id, scope }) => (
                        <span className="inline">
                            <Icon icon={Zap} tone={scope ? "accent" : "neutral"} />
                            <span className="clip">{id}</span>
                        </span>
                    ),
                },
                {
                    title: "Purpose",
                    width: "2fr",
                    className: "muted",
                    wideOnly: true,
                    cell: (action) => asText(action.description),
                },
                { title: "State", width: 100, cell: availabilityOf },
            ]}
            details={(action) => <Invoke visit={props.visit} action={action} />}
        />
    );
}

function availabilityOf({ scope, available }: ParcDefinition) {
    if (!scope) return <Badge>Built in</Badge>;
    return available ? (
        <Badge tone="good" icon={Check}>
            Available
        </Badge>
    ) : (
        <Badge tone="warn" icon={Lock}>
            Not now
        </Badge>
    );
}

export function Messages(props: SectionProps) {
    const read = useLog(props.visit, "messages");
    return (
        <Listing
            {...props}
            follow
            label="Messages"
            read={read}
            rows={read.rows.toReversed()}
            keyOf={byNumber}
            footer={<Compose visit={props.visit} />}
            columns={[
                TIME,
                { title: "From", width: "minmax(76px, 12%)", cell: ({ value }) => sender(value?.from) },
                { title: "Message", cell: ({ value }) => preview(asText(value?.body), 300) },
                {
                    title: "Kind",
                    width: 130,
                    align: "right",
                    className: "muted",
                    wideOnly: true,
                    cell: ({ value }) => asText(value?.kind),
                },
            ]}
            details={({ value }) => <ValueView title="Message" value={jsonOf(value)} />}
            empty={<Empty icon={MessageSquare} title="No messages" code={hello(props.visit)} />}
        />
    );
}

export function AuditLog(props: SectionProps) {
    const read = useLog(props.visit, "audit");
    return (
        <Listing
            {...props}
            label="Invocations"
            read={read}
            rows={read.rows}
            keyOf={byNumber}
            columns={[
                TIME,
                { title: "Agent", width: "minmax(76px, 12%)", cell: ({ value }) => sender(value?.agent) },
                { title: "Action", cell: ({ value }) => asText(value?.action) },
                {
                    title: "Parameters",
                    width: "2fr",
                    className: "mono muted",
                    wideOnly: true,
                    cell: ({ value }) => preview(jsonOf(value?.params)),
                },
                {
                    title: "Result",
                    cell: ({ value }) =>
                        value?.ok ? (
                            <Badge tone="good" icon={Check}>
                                Done
                            </Badge>
                        ) : (
                            <Badge tone="bad" icon={X}>
                                {asText(value?.error) || "Refused"}
                            </Badge>
                        ),
                },
            ]}
            details={({ value }) => <ValueView title="Invocation" value={jsonOf(value)} />}
            empty={<Empty icon={ScrollText} title="No invocations" code={hello(props.visit)} />}
        />
    );
}

function sender(agent: unknown) {
    const name = asText(agent) || "admin";
    return <Who name={name} role={name === "admin" ? "user" : "agent"} />;
}

/** Reads a log backwards. A page token is the number of the oldest row so far. */
function useLog<Log extends "messages" | "audit">({ room }: Visit, log: Log) {
    const page = async (token: string) => {
        const before = Number(token) || Infinity;
        const all: NonNullable<ParcPoll[Log]>[number][] = [];
        let after = token ? Math.max(0, before - 1 - LOG_PAGE_ROWS) : undefined;
        // Large rows end an answer early.
        do {
            const poll = await room.poll({
                only: log,
                latest: true,
                [`${log}_after`]: after ?? "",
                [`${log}_limit`]: LOG_PAGE_ROWS,
            });
            all.push(...(poll[log] ?? []));
            after = poll.next[log] ?? Infinity;
        } while (after < before - 1);
        const rows = all.filter(({ key }) => Number(key) < before);
        return { rows: rows.toReversed(), nextPageToken: rows[0]?.key === "1" ? "" : rows[0]?.key };
    };
    return usePagedRead(["parc log", useId(), log], page, ({ rows }) => rows, POLLED);
}
