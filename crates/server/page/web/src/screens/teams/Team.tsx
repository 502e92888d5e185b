// The frame of one team: its head, its tabs, and the way in for an administrator.

import { Bot, Pin, PinOff } from "lucide-react";
import { useEffect } from "react";

import { caller, can, client, paths, refresh, usePins, useRead } from "../../data";
import { Action, Button, Card, Empty, Failure, Loading, Page, Tabs } from "../../ui";
import { AddAgent } from "./AgentPanel";
import { Agents } from "./Agents";
import { Board } from "./Board";
import { mesh } from "./commands";
import { Held } from "./Hold";
import { Memory, Scratchpad } from "./Notes";
import { TeamContext, useOpenTeam } from "./openTeam";
import { Overview, WithDetails } from "./Overview";
import { People } from "./People";
import { Replay, ReplayBar } from "./Replay";
import { AddSpectatorLink, Invite } from "./Sharing";

const TABS = [
    { id: "", label: "Overview", hasPast: true, screen: <Overview /> },
    {
        id: "agents",
        label: "Agents",
        hasPast: true,
        screen: (
            <WithDetails>
                <Agents />
            </WithDetails>
        ),
    },
    {
        id: "tasks",
        label: "Tasks",
        hasPast: true,
        screen: (
            <WithDetails>
                <Board hasFilter />
            </WithDetails>
        ),
    },
    { id: "scratchpad", label: "Scratchpad", screen: <Scratchpad /> },
    { id: "memory", label: "Memory", screen: <Memory /> },
    { id: "replay", label: "Replay", hasPast: true, screen: <Replay /> },
    { id: "people", label: "People", screen: <People /> },
];
const TAB_COUNTS = { spectator: 3, guest: 4, person: TABS.length, owner: TABS.length };

export default function Team({ team, tab = "" }: { team: string; tab?: string }) {
    return <Frame key={team} name={team} tab={tab} />;
}

function Frame({ name, tab }: { name: string; tab: string }) {
    const { team, error, retry } = useOpenTeam(client, name);
    const { isPinned, toggle } = usePins();
    // The sidebar marks the teams that have unread messages.
    useEffect(() => void refresh("problems", "teams"), [team?.unread.length]);
    const head = { title: name, crumbs: [{ label: "Teams", to: paths.project("teams") }] };
    if (!team)
        return (
            <Page {...head}>
                <Card fill>{error ? <Refused {...{ name, error, retry }} /> : <Loading />}</Card>
            </Page>
        );

    const { view, at } = team;
    const counts: Record<string, number> = { agents: team.agents.length, tasks: team.state.tasks.length };
    const tabs = TABS.slice(0, TAB_COUNTS[view.membership]).map((tab) => ({
        ...tab,
        count: counts[tab.id],
        to: paths.team(name, tab.id, tab.hasPast ? { at } : {}),
    }));
    const current = tabs.find(({ id }) => id === tab) ?? tabs[0]!;
    const actions = (
        <>
            <Button
                variant="quiet"
                className="wide-only"
                {...(isPinned("team", name) ? { icon: PinOff, label: "Unpin" } : { icon: Pin, label: "Pin" })}
                onClick={() => toggle("team", name)}
            />
            {team.isOwner && (
                <>
                    <AddSpectatorLink />
                    <Invite />
                    <AddAgent />
                </>
            )}
        </>
    );
    return (
        <TeamContext value={team}>
            <Page
                {...head}
                live={!view.staleSince && !error}
                actions={actions}
                tabs={<Tabs label="Team" tabs={tabs} value={current.id} />}
            >
                <Held />
                {current.screen}
                {team.isPerson && current.hasPast && <ReplayBar />}
            </Page>
        </TeamContext>
    );
}

function Refused({ name, error, retry }: { name: string; error: unknown; retry(): void }) {
    const teams = useRead(["teams", "list"], () => client.teams.list(), { enabled: can("admin") });
    const foreign = teams.data?.find((team) => team.name === name && team.membership === "none");
    if (!foreign) return teams.isLoading ? <Loading /> : <Failure error={error} retry={retry} />;
    const join = (
        <Action
            direct
            label="Join team"
            variant="primary"
            command={mesh("people", [name], { add: caller.participant })}
            run={() => client.teams.get(name).addPerson(caller.participant).then(retry)}
        />
    );
    return (
        <Empty icon={Bot} title={`This team belongs to ${foreign.owner}`} actions={join}>
            As an administrator of the project, you can join it. Its members will see you as {caller.participant}.
        </Empty>
    );
}
