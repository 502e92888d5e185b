// A spectator's page. The gateway decides what the link's key may see.

import { type Client, connect } from "conclave-client";
import { Eye, EyeOff } from "lucide-react";
import { useMemo } from "react";
import { useLocationProperty } from "wouter/use-browser-location";

import { address, isRefusal, useRead } from "../../data";
import { Badge, Card, Empty, Failure, Loading, Page } from "../../ui";
import { Held } from "./Hold";
import { TeamContext, useOpenTeam } from "./openTeam";
import { Overview } from "./Overview";

export default function Watch() {
    const token = useLocationProperty(() => location.hash.slice(1));
    const client = useMemo(() => connect({ address, token }), [token]);
    const teams = useRead(["watched", token], () => client.teams.list());
    const name = teams.data?.find(({ membership }) => membership === "spectator")?.name;
    return name ? (
        <Watched key={token} client={client} name={name} />
    ) : (
        <Closed isLoading={teams.isLoading} error={teams.error} />
    );
}

function Watched({ client, name }: { client: Client; name: string }) {
    const { team, error } = useOpenTeam(client, name);
    if (!team || error) return <Closed isLoading={!error} error={error} />;
    return (
        <TeamContext value={team}>
            <Page title={name} live={!team.view.staleSince} actions={<Badge icon={Eye}>Spectator</Badge>}>
                <Held />
                <Overview />
            </Page>
        </TeamContext>
    );
}

function Closed({ isLoading, error }: { isLoading: boolean; error: unknown }) {
    const ended = (
        <Empty icon={EyeOff} title="This link has ended">
            It was revoked, has expired or is incomplete. Ask the team’s owner for a new one.
        </Empty>
    );
    return (
        <Page title="Spectator link">
            <Card fill>{isLoading ? <Loading /> : !error || isRefusal(error) ? ended : <Failure error={error} />}</Card>
        </Page>
    );
}
