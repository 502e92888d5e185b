// The participants that are in a room now, and the keys and invites that let others in.

import type { Participant, RoomKey } from "conclave-client/api";
import { Ban, KeyRound, Mail, Plus, UserPlus, Users } from "lucide-react";
import { useState } from "react";

import { can, cli, formatDateTime, formatNumber, paths, raw, shortName, usePages, useParam, useRoom } from "../../data";
import {
    Action,
    Ago,
    Badge,
    Card,
    type Column,
    Empty,
    Facts,
    Filter,
    Panel,
    Section,
    Split,
    Table,
    Who,
} from "../../ui";
import { KeepMade } from "../access/KeepMade";
import { Made } from "../access/Made";
import { LIFETIMES, NO_END, POLLED, Scopes, useGrant, useIssued } from "../access/grants";

const KEY_COLUMNS: Column<RoomKey>[] = [
    { title: "Participant", cell: (key) => <Who name={key.participant} role={key.role} /> },
    {
        title: "Kind",
        width: 110,
        cell: (key) =>
            key.ended ? (
                <Badge tone="bad" icon={Ban} title="Its maker is revoked">
                    Ended
                </Badge>
            ) : key.inviteExpireTime ? (
                <Badge tone="warn" icon={Mail}>
                    Open invite
                </Badge>
            ) : (
                <Badge icon={KeyRound}>Key {shortName(key.name)}</Badge>
            ),
    },
    {
        title: "Scopes",
        width: "2fr",
        className: "mono muted",
        wideOnly: true,
        cell: (key) => key.scopes.join(" ") || "none",
    },
    {
        title: "Expires",
        width: 90,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: (key) => <Ago time={key.inviteExpireTime ?? key.expireTime} />,
    },
    { title: "", width: 32, cell: (key) => <RevokeKey roomKey={key} /> },
];

export default function People() {
    const { room, parent, session } = useRoom();
    const [filter, setFilter] = useParam("q");
    const [selected, select] = useParam("item");
    // One page holds all keys of a room.
    const request = { parent, pageSize: 1000 };
    const present = usePages("listParticipants", request, (page) => page.participants, { live: ["participants"] });
    const keys = usePages("listRoomKeys", request, (page) => page.roomKeys, can("keys") ? POLLED : {});
    const matches = (name: string) => name.toLowerCase().includes(filter.toLowerCase());
    const columns: Column<Participant>[] = [
        {
            title: "Participant",
            cell: ({ name, identity, role }) => (
                <Who name={identity} role={role} note={shortName(name) === session?.presence.self?.name && "you"} />
            ),
        },
        { title: "Role", width: 110, wideOnly: true, cell: ({ role }) => (role === "user" ? "person" : role) },
        {
            title: "Attributes",
            width: "2fr",
            className: "muted",
            wideOnly: true,
            cell: ({ attributes }) =>
                attributes.client === "console"
                    ? "in the console"
                    : Object.entries(attributes)
                          .map((pair) => pair.join(": "))
                          .join(" · "),
        },
        {
            title: "Joined",
            width: 134,
            align: "right",
            className: "muted",
            cell: ({ createTime }) => <Ago time={createTime} />,
        },
    ];
    const item = [...present.rows, ...keys.rows].find(({ name }) => name === selected);
    const rows = {
        selected,
        keyOf: ({ name }: { name: string }) => name,
        onOpen: ({ name }: { name: string }) => select(name),
    };
    return (
        <Split side={item && <Details item={item} onClose={() => select("")} />}>
            <Card
                fill
                title="Here now"
                note={present.data && formatNumber(present.rows.length)}
                actions={<Filter label="Filter by name" value={filter} onChange={setFilter} />}
            >
                <Table
                    label="Participants"
                    read={present}
                    rows={present.rows.filter(({ name }) => matches(shortName(name)))}
                    columns={columns}
                    {...rows}
                    empty={
                        filter ? (
                            "No participant matches."
                        ) : (
                            <Empty
                                icon={Users}
                                title="The room is empty"
                                code={`const room = await connect().room("${room}");\nawait room.presence.join();`}
                            />
                        )
                    }
                />
            </Card>
            <Card
                fill
                title="Keys and invites"
                note="Each opens only this room"
                actions={
                    <>
                        <CreateKey kind="Key" />
                        <CreateKey kind="Invite" />
                    </>
                }
            >
                <Table
                    label="Room keys"
                    read={keys}
                    rows={keys.rows.filter((key) => matches(key.participant))}
                    columns={KEY_COLUMNS}
                    {...rows}
                    empty={
                        filter ? (
                            "No key matches."
                        ) : (
                            <Empty
                                icon={KeyRound}
                                title="No keys or invites"
                                code={cli("room", "keys", "create", room, "--name=guest", "--scope=rooms.read")}
                            />
                        )
                    }
                />
            </Card>
        </Split>
    );
}

function Details({ item, onClose }: { item: Participant | RoomKey; onClose(): void }) {
    const since = formatDateTime(item.createTime);
    return "identity" in item ? (
        <Panel title={item.identity} onClose={onClose}>
            <Facts facts={{ Name: shortName(item.name), Role: item.role, Joined: since }} />
            {Object.keys(item.attributes).length > 0 && (
                <Section title="Attributes">
                    <Facts facts={item.attributes} />
                </Section>
            )}
        </Panel>
    ) : (
        <Panel title={item.participant} onClose={onClose}>
            <Facts
                facts={{
                    Role: item.role,
                    "Begins with": item.prefix,
                    Created: since,
                    Expires: <Ago time={item.inviteExpireTime ?? item.expireTime} />,
                }}
            />
            <Section title="Scopes">
                <Scopes scopes={item.scopes} />
            </Section>
            {can("project") && (
                <Section title="What it made">
                    <Made maker={item.name} />
                </Section>
            )}
        </Panel>
    );
}

function CreateKey({ kind }: { kind: "Key" | "Invite" }) {
    const { room, parent } = useRoom();
    const grant = useGrant([...LIFETIMES, NO_END], "720");
    const [issued, show] = useIssued();
    const isInvite = kind === "Invite";
    const create = async () => {
        const { key } = await raw.createRoomKey({ parent, ...grant.request, invite: isInvite ? {} : undefined });
        const use = isInvite
            ? { command: cli("room", "keys", "redeem", key), isInvite }
            : { command: `export CONCLAVE_TOKEN=${key}` };
        show({ title: `${kind} for ${grant.request.participant}`, secret: key, path: paths.room(room), ...use });
    };
    return (
        <>
            <Action
                {...(isInvite
                    ? { label: "Invite", icon: UserPlus, variant: "primary" }
                    : { label: "Create key", icon: Plus })}
                scope="keys"
                onOpen={grant.reset}
                run={create}
                command={() => cli("room", "keys", "create", room, grant.flags(), isInvite && "--invite")}
            >
                {isInvite && <div className="muted">An invite can be exchanged for a key once, within seven days.</div>}
                {grant.fields}
            </Action>
            {issued}
        </>
    );
}

function RevokeKey({ roomKey: { name, participant } }: { roomKey: RoomKey }) {
    const { room } = useRoom();
    const [keepMade, setKeepMade] = useState(false);
    return (
        <Action
            label={`Revoke the key of ${participant}`}
            submit="Revoke"
            icon={Ban}
            iconOnly
            small
            variant="quiet"
            scope="keys"
            done="Key revoked"
            loses="The key stops working for good, and its connections end."
            onOpen={() => setKeepMade(false)}
            command={cli("room", "keys", "revoke", room, shortName(name), keepMade && "--keep-made")}
            run={() => raw.revokeRoomKey({ name, keepMade })}
        >
            <KeepMade maker={can("project") ? name : ""} value={keepMade} onChange={setKeepMade} />
        </Action>
    );
}
