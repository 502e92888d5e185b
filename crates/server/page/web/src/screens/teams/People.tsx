// All who have access to a team: people, guests, invites and spectator links.

import { Eye, Plus, Trash2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import { type Read, can, formatAgo, navigate, paths, usePins, useRead } from "../../data";
import {
    ABSENT,
    Action,
    Ago,
    Badge,
    Banner,
    Card,
    Code,
    Columns,
    Icon,
    Loaded,
    Row,
    TextField,
    Who,
    toast,
} from "../../ui";
import { Undo } from "../trash/Delete";
import { mesh } from "./commands";
import { HoldLimit } from "./Hold";
import { Member, plainName } from "./marks";
import { useTeam } from "./openTeam";

/** Room keys have no events. */
const LINKS_EVERY_MS = 10_000;

const endOf = (expires?: string) => (expires ? `ends ${formatAgo(expires)}` : "until revoked");

export function People() {
    const { api, name, view, isOwner } = useTeam();
    const revisions = [name, view.revisionOf("members"), view.revisionOf("invites")];
    const guests = useRead(["team-guests", revisions], () => api.guests(), { enabled: isOwner, keep: true });
    const invites = useRead(["team-invites", revisions], async () => (await api.invites()).reverse(), {
        enabled: isOwner,
        keep: true,
    });
    const links = useRead(["team-spectators", name], () => api.spectatorLinks(), {
        enabled: isOwner,
        everyMs: LINKS_EVERY_MS,
    });
    if (!isOwner)
        return (
            <>
                <Accounts />
                <HoldLimit />
                <Banner title={`Only the owner, ${view.owner}, manages agents, people, guests and spectator links.`} />
            </>
        );
    return (
        <>
            <Columns>
                <Accounts />
                <Listing
                    title="Spectator links"
                    note="can only watch"
                    read={links}
                    code={mesh("spectators", [name], { add: true })}
                >
                    {({ id, created, expires }) => (
                        <>
                            <Icon icon={Eye} />
                            <span className="clip grow">
                                Link {id}{" "}
                                <span className="muted">
                                    · made <Ago time={created} /> · {endOf(expires)}
                                </span>
                            </span>
                            <Action
                                small
                                label="Revoke"
                                loses="The link stops working, and its open pages close."
                                command={mesh("spectators", [name], { revoke: id })}
                                run={() => api.revokeSpectatorLink(id)}
                            />
                        </>
                    )}
                </Listing>
            </Columns>
            <Columns>
                <Listing title="Guests" note="run one agent each" read={guests} code="conclave mesh join INVITE">
                    {({ id, display_name, agent, expires }) => (
                        <>
                            <Who name={display_name} role="user" />
                            <span className="muted clip grow">
                                runs {agent} · {endOf(expires)}
                            </span>
                            <Action
                                small
                                label="Revoke"
                                loses={`${display_name} loses access, and ${agent} its claims. Its notes and messages stay.`}
                                command={mesh("revoke-member", [name, id])}
                                run={() => api.revokeGuest(id)}
                            />
                        </>
                    )}
                </Listing>
                <Listing title="Invites" note="work once" read={invites} code={mesh("invite", [name, "reviewer"])}>
                    {({ id, agent, state, expires }) => (
                        <>
                            <Member name={agent} />
                            <Badge tone={state === "open" ? "accent" : "neutral"}>{state}</Badge>
                            <span className="muted clip grow">{state === "open" && endOf(expires)}</span>
                            {state === "open" && (
                                <Action
                                    small
                                    label="Revoke"
                                    loses="The invite can no longer be accepted."
                                    command={mesh("revoke-invite", [id])}
                                    run={() => api.revokeInvite(id)}
                                />
                            )}
                        </>
                    )}
                </Listing>
            </Columns>
            <HoldLimit />
            <Banner tone="neutral" icon={Trash2} title="Delete this team" actions={<DeleteTeam />}>
                All its data and keys go with it.
            </Banner>
        </>
    );
}

function Listing<T extends { id: string }>(props: {
    title: string;
    note: string;
    read: Read<T[]>;
    code: string;
    children(item: T): ReactNode;
}) {
    return (
        <Card title={props.title} note={props.note} padded={props.read.data?.length === 0}>
            <Loaded read={props.read}>
                {(items) =>
                    items.length > 0 ? (
                        items.map((item) => <Row key={item.id}>{props.children(item)}</Row>)
                    ) : (
                        <>
                            <span className="muted">None yet.</span>
                            <Code code={props.code} />
                        </>
                    )
                }
            </Loaded>
        </Card>
    );
}

function Accounts() {
    const { api, name: team, view, isOwner } = useTeam();
    const [{ name, role }, setDraft] = useState({ name: "", role: "" });
    const add = (
        <Action
            label="Add person"
            variant="link"
            icon={Plus}
            onOpen={() => setDraft({ name: "", role: "" })}
            command={mesh("people", [team], { add: name, role })}
            run={() => {
                if (view.people.some((person) => plainName(person.name) === plainName(name)))
                    throw new Error(`${name} is in the team already`);
                return api.addPerson(name, role, { ifEtag: ABSENT });
            }}
        >
            <TextField
                required
                label="Name"
                hint="The name in their token or sign-in, which needs the scope mesh."
                value={name}
                onChange={(name) => setDraft({ name, role })}
            />
            <TextField
                label="Role"
                placeholder="Decides on releases"
                value={role}
                onChange={(role) => setDraft({ name, role })}
            />
        </Action>
    );
    return (
        <Card title="People" note="write, and steer tasks" actions={isOwner && add}>
            <Row>
                <Member name={`@${view.owner}`} />
                <Badge tone="accent">Owner</Badge>
            </Row>
            {view.people.map(({ name, role }) => (
                <Row key={name}>
                    <Member name={name} />
                    <span className="muted clip grow">{role}</span>
                    {(isOwner || (name === view.you && can("admin"))) && (
                        <Action
                            small
                            label={isOwner ? "Remove" : "Leave"}
                            loses={`${plainName(name)} loses access to the team, and all unread messages.`}
                            command={mesh("people", [team], { remove: name })}
                            run={() => api.removePerson(name)}
                        />
                    )}
                </Row>
            ))}
        </Card>
    );
}

function DeleteTeam() {
    const { api, name } = useTeam();
    const { isPinned, toggle } = usePins();
    const run = async () => {
        const { trash_id: id } = await api.delete();
        const undo = id && <Undo name={name} run={() => api.restore(id).then(() => navigate(paths.team(name)))} />;
        toast(id ? `${name} is in the trash` : `${name} was deleted for good`, "good", undo);
        if (isPinned("team", name)) toggle("team", name);
        navigate(paths.project("teams"));
    };
    // As for a room, the work inside is no conflict: it goes to the trash too.
    return (
        <Action
            label="Delete team"
            confirmName={name}
            loses="The team’s room moves to the trash, with all agents, messages, tasks, notes, files and documents. They are lost if the project has turned its trash off."
            command={mesh("delete", [name], { yes: true })}
            run={run}
        />
    );
}
