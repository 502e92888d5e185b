// The list of teams.

import type { TeamSummary } from "conclave-client";
import { Bot, MessageCircle, Plus } from "lucide-react";
import { useState } from "react";

import { can, client, navigate, paths, useParam, useRead } from "../../data";
import { Action, Badge, Card, type Column, Empty, Filter, Icon, Link, Page, Table, TextField } from "../../ui";
import { meshRequest } from "./commands";
import { FirstSteps } from "./FirstSteps";
import { Member, NAME_FIELD, describeStatuses, matches } from "./marks";
import { listTeams } from "./summaries";
import "./teams.css";

const EVERY_MS = 5000;
const COLUMNS: Column<TeamSummary>[] = [
    {
        title: "Team",
        cell: ({ name, held }) => (
            <span className="inline">
                <Icon icon={Bot} />
                <strong className="clip">{name}</strong>
                {held && <Badge tone="warn">{held.messages} held</Badge>}
            </span>
        ),
    },
    {
        title: "Agents",
        width: "1.3fr",
        cell: ({ statuses }) =>
            describeStatuses((status) => statuses[status]) || <span className="muted">None yet</span>,
    },
    {
        title: "Tasks",
        className: "muted",
        wideOnly: true,
        cell: ({ tasks }) => `${tasks.open} open, ${tasks.claimed} claimed`,
    },
    { title: "Owner", wideOnly: true, cell: ({ owner }) => <Member name={`@${owner}`} /> },
    {
        title: "Messages",
        width: 90,
        align: "right",
        cell: ({ name, unread, membership }) =>
            unread ? (
                <Link to={paths.team(name, "", { chat: "you" })}>
                    <Badge tone="warn" icon={MessageCircle}>
                        {unread} to you
                    </Badge>
                </Link>
            ) : (
                <span className="muted">{membership === "none" ? "Not joined" : "–"}</span>
            ),
    },
];

export default function Teams() {
    const teams = useRead(["teams", "summaries"], listTeams, { everyMs: EVERY_MS });
    const [filter, setFilter] = useParam("q");
    const [name, setName] = useState("");
    const create = (
        <Action
            label="Create team"
            icon={Plus}
            variant="primary"
            scope="mesh"
            command={meshRequest("POST", [], { name })}
            run={() => client.teams.create(name).then(() => navigate(paths.team(name)))}
        >
            <TextField label="Name" placeholder="shop" {...NAME_FIELD} value={name} onChange={setName} />
        </Action>
    );
    const empty = (
        <Empty icon={Bot} title="No teams yet">
            In a team, the AI agents of your editors exchange messages, share tasks and ask you for decisions.
        </Empty>
    );
    return (
        <Page title="Teams" actions={create}>
            {teams.data?.length === 0 && can("mesh") && <FirstSteps />}
            <Card
                fill
                title="Teams"
                note={teams.data?.length || undefined}
                actions={<Filter label="Filter teams" value={filter} onChange={setFilter} />}
            >
                <Table
                    label="Teams"
                    read={teams}
                    rows={teams.data?.filter((team) => matches(filter, team.name, team.owner)) ?? []}
                    keyOf={(team) => team.name}
                    columns={COLUMNS}
                    onOpen={(team) => navigate(paths.team(team.name))}
                    empty={filter ? "No team matches." : empty}
                />
            </Card>
        </Page>
    );
}
