// A team's agents as a graph, as cards or as a list.

import type { TeamAgent } from "conclave-client";

import { formatAgo, formatMinute, useParam } from "../../data";
import { Card, type Column, Filter, Segmented, Table, useMedia } from "../../ui";
import { AgentCard, doingOf, openAgent } from "./AgentCard";
import { FirstSteps } from "./FirstSteps";
import { Graph, HOUR_MS } from "./Graph";
import { Member, Status, describeStatuses, matches } from "./marks";
import { useTeam } from "./openTeam";

/** A larger team is shown only as a list. */
const MAX_DRAWN = 30;
const VIEWS = [
    { id: "graph", label: "Graph" },
    { id: "list", label: "List" },
];

const summaryOf = (agents: TeamAgent[]) =>
    describeStatuses((status) => agents.filter((agent) => agent.status === status).length);

export function AgentsOverview() {
    const { name, agents, state, now, olderMessages, isOwner, at } = useTeam();
    const [chosen, setChosen] = useParam("view", useMedia("(max-width: 760px)") ? "list" : "graph");
    const [filter, setFilter] = useParam("q");
    if (agents.length === 0 && isOwner && !at) return <FirstSteps team={name} />;
    const isGraph = chosen === "graph" && agents.length > 0 && agents.length <= MAX_DRAWN;
    const oldest = state.messages[0]?.time;
    const isPartial = olderMessages.hasMore && oldest && now - Date.parse(oldest) < HOUR_MS;
    const actions =
        agents.length > MAX_DRAWN ? (
            <Filter label="Filter agents" value={filter} onChange={setFilter} />
        ) : (
            <>
                {isGraph && (
                    <span className="muted small teams-legend">
                        Lines count {isPartial ? `messages since ${formatMinute(oldest)}` : "the last hour’s messages"}
                    </span>
                )}
                <Segmented label="View" options={VIEWS} value={chosen} onChange={setChosen} />
            </>
        );
    return (
        <Card plain={isGraph} className="teams-agents" title="Agents" note={summaryOf(agents)} actions={actions}>
            {isGraph ? (
                <div className="teams-canvas">
                    <Graph />
                </div>
            ) : (
                <AgentTable agents={filtered(agents, filter)} />
            )}
        </Card>
    );
}

export function Agents() {
    const { name, agents, state, isOwner, olderMessages } = useTeam();
    const [filter, setFilter] = useParam("q");
    const shown = filtered(agents, filter);
    const hasTalked =
        olderMessages.isLoading ||
        olderMessages.hasMore ||
        state.messages.some(({ kind, from }) => kind === "message" && !from.startsWith("@"));
    return (
        <>
            {isOwner && !hasTalked && agents.length <= MAX_DRAWN && <FirstSteps team={name} agents={agents} />}
            <Card
                fill
                title="Agents"
                note={summaryOf(agents)}
                actions={<Filter label="Filter agents" value={filter} onChange={setFilter} />}
            >
                {agents.length > MAX_DRAWN || shown.length === 0 ? (
                    <AgentTable agents={shown} />
                ) : (
                    <div className="teams-cards">
                        {shown.map((agent) => (
                            <AgentCard key={agent.name} agent={agent} size="full" />
                        ))}
                    </div>
                )}
            </Card>
        </>
    );
}

function filtered(agents: TeamAgent[], filter: string): TeamAgent[] {
    return agents.filter((agent) => matches(filter, agent.name, agent.role, agent.status, doingOf(agent)));
}

function AgentTable({ agents }: { agents: TeamAgent[] }) {
    const { now, unread } = useTeam();
    const [selected] = useParam("agent");
    const columns: Column<TeamAgent>[] = [
        { title: "Agent", width: "minmax(96px, 1fr)", cell: ({ name }) => <Member name={name} /> },
        { title: "Status", width: 84, cell: ({ status }) => <Status status={status} /> },
        {
            title: "Doing",
            width: "2fr",
            cell: (agent) =>
                unread.some(({ from }) => from === agent.name) ? (
                    <span className="toned tone-warn">Wrote to you</span>
                ) : (
                    doingOf(agent)
                ),
        },
        { title: "Editor", width: 100, className: "muted", wideOnly: true, cell: ({ client }) => client },
        {
            title: "Seen",
            width: 80,
            className: "muted",
            align: "right",
            wideOnly: true,
            cell: ({ seen }) => formatAgo(seen, now),
        },
    ];
    return (
        <Table
            label="Agents"
            rows={agents}
            keyOf={({ name }) => name}
            columns={columns}
            selected={selected}
            onOpen={openAgent}
            empty="No agents to show."
        />
    );
}
