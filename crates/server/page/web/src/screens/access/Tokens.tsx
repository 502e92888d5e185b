// Creates, inspects, revokes and restores tokens. The cluster lists only the revoked ones.

import { connect } from "conclave-client";
import { Ban, Plus, ShieldCheck, Ticket, Undo2 } from "lucide-react";
import { useState } from "react";

import { type Time, address, caller, paths, piped, raw, shortName, useDebounced, usePages, useRead } from "../../data";
import {
    Action,
    Ago,
    Card,
    type Column,
    Empty,
    ErrorNote,
    Facts,
    Icon,
    PageActions,
    Section,
    Segmented,
    Split,
    Table,
    TextField,
    Who,
} from "../../ui";
import { KeepMade } from "./KeepMade";
import { Made } from "./Made";
import { LIFETIMES, POLLED, Scopes, ViewAs, projectCli, projectName, useDraft, useGrant, useIssued } from "./grants";

interface Revocation {
    participant?: string;
    room?: string;
    tokenId?: string;
    expireTime?: Time;
}

const COLUMNS: Column<Revocation>[] = [
    {
        title: "Refused",
        width: "2fr",
        cell: ({ participant, room, tokenId }) =>
            participant ? (
                <Who name={participant} note={room ? `in ${room}` : "all credentials"} />
            ) : (
                <span className="inline">
                    <Icon icon={Ticket} />
                    <span className="mono clip">{room ? `earlier tokens in ${room}` : tokenId}</span>
                </span>
            ),
    },
    {
        title: "Listed until",
        className: "muted",
        wideOnly: true,
        cell: ({ expireTime }) =>
            expireTime ? (
                <>
                    it expires <Ago time={expireTime} />
                </>
            ) : (
                "you restore it"
            ),
    },
    {
        title: "",
        width: 96,
        align: "right",
        cell: (row) => (row.room ? <RestoreInRoom {...row} /> : <Restore {...row} />),
    },
];

export function Tokens() {
    const read = usePages(
        "listRevocations",
        { parent: projectName(), pageSize: 200 },
        (page): Revocation[] => [
            ...page.participants.map((participant) => ({ participant })),
            ...page.rooms,
            ...page.tokens,
        ],
        POLLED,
    );
    const empty = (
        <Empty icon={ShieldCheck} title="Nothing is revoked" code={projectCli("participants revoke", "NAME")}>
            Tokens are signed, not stored, so only revoked ones are listed.
        </Empty>
    );
    return (
        <Split side={<Inspect />}>
            <PageActions>
                <CreateToken />
            </PageActions>
            <Card fill title="Revocations" note="In force on all gateways within two seconds" actions={<Revoke />}>
                <Table
                    label="Revocations"
                    read={read}
                    rows={read.rows}
                    keyOf={(row) => `${row.room}/${row.participant}/${row.tokenId}`}
                    columns={COLUMNS}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

function CreateToken() {
    const grant = useGrant(LIFETIMES, "24");
    const [room, setRoom] = useState("");
    const [issued, show] = useIssued();
    // Without a key, the command signs with the cluster token, which `conclave dev` exports.
    const signer = caller.source && ' --api-key "$CONCLAVE_TOKEN"';
    const create = async () => {
        const { token } = await raw.createToken({ parent: projectName(), room, ...grant.request });
        show({
            title: `Token for ${grant.request.participant}`,
            secret: token,
            command: `export CONCLAVE_TOKEN=${token}`,
            path: room ? paths.room(room) : paths.project(),
        });
    };
    return (
        <>
            <Action
                label="Create token"
                icon={Plus}
                variant="primary"
                scope="project"
                onOpen={grant.reset}
                run={create}
                command={() => projectCli("token create", grant.flags(), room !== "" && `--room=${room}`) + signer}
            >
                {grant.fields}
                <TextField label="Room" placeholder="All rooms" value={room} onChange={setRoom} />
            </Action>
            {issued}
        </>
    );
}

function Revoke() {
    const { draft, bind, reset } = useDraft({ kind: "Participant", text: "", keepMade: false });
    const { keepMade } = draft;
    const keep = keepMade && "--keep-made";
    const parent = projectName();
    const text = draft.text.trim();
    const isId = /^[0-9a-f]{32}$/.test(text);
    const ofParticipant = {
        loses: "All present and future tokens and room keys with this name stop working, until you restore it.",
        command: projectCli("participants revoke", keep, "--", text),
        run: () => raw.revokeParticipant({ parent, participant: text, keepMade }),
    };
    const ofToken = {
        loses: "The token stops working, and its connections end.",
        command: isId
            ? projectCli("token revoke", `--id=${text}`, keep)
            : piped(text, projectCli("token revoke", "--file=-", keep)),
        run: () => raw.revokeToken({ parent, keepMade, ...(isId ? { tokenId: text } : { token: text }) }),
    };
    const isToken = draft.kind === "Token";
    const maker = useDebounced(isToken ? (isId ? `tokens/${text}` : "") : text && `participants/${text}`);
    return (
        <Action
            label="Revoke…"
            icon={Ban}
            scope="project"
            done="Revoked"
            onOpen={reset}
            {...(isToken ? ofToken : ofParticipant)}
        >
            <div className="inline">
                <Segmented label="Kind" options={["Participant", "Token"]} {...bind("kind")} />
            </div>
            <TextField
                label={isToken ? "Token or its id" : "Name"}
                required
                hint={text === caller.participant && "This is your own name."}
                {...bind("text")}
            />
            <KeepMade maker={maker} {...bind("keepMade")} />
        </Action>
    );
}

function Restore({ participant, tokenId }: Revocation) {
    const parent = projectName();
    return (
        <Action
            label="Restore"
            icon={Undo2}
            small
            scope="project"
            done="Restored"
            command={
                participant
                    ? projectCli("participants restore", "--", participant)
                    : projectCli("token restore", `--id=${tokenId}`)
            }
            run={() =>
                participant ? raw.restoreParticipant({ parent, participant }) : raw.restoreToken({ parent, tokenId })
            }
        >
            <div>
                {participant ? `The credentials of ${participant} work` : "The token works"} again, unless expired.
            </div>
        </Action>
    );
}

function RestoreInRoom({ participant, room }: Revocation) {
    return (
        <Action
            label="Restore"
            icon={Undo2}
            small
            scope="project"
            done="Restored"
            command={projectCli("participants restore", `--room=${room}`, participant ? ["--", participant] : "--all")}
            run={() => raw.restoreInRoom({ parent: projectName(), room, participant })}
        >
            <div>The credentials work in {room} again, unless expired.</div>
        </Action>
    );
}

function Inspect() {
    const [text, setText] = useState("");
    const token = useDebounced(text.trim());
    const read = useRead(
        ["inspect", token],
        (signal) => connect({ address, token, retryForMs: 0 }).raw.getCaller({}, { signal }),
        { enabled: token !== "" },
    );
    const found = read.error ? undefined : read.data?.caller;
    return (
        <Card padded title="Check a credential" footer={found && <ViewAs token={token} />}>
            <TextField
                label="Token or key"
                type="password"
                hint="See what it allows, or view the console with its rights."
                value={text}
                onChange={setText}
            />
            <ErrorNote error={read.error} />
            {found && (
                <Facts
                    facts={{
                        Participant: <Who name={found.participant} role={found.role} />,
                        Project: shortName(found.project),
                        Room: found.room ? shortName(found.room) : "All rooms",
                        Scopes: (
                            <Scopes
                                scopes={found.scopes.concat(
                                    found.managesProject ? "project" : [],
                                    found.operator ? "operator" : [],
                                )}
                            />
                        ),
                        Expires: <Ago time={found.expireTime} />,
                        Source: found.source.split("/").slice(2).join("/"),
                        Id: found.tokenId && <span className="mono">{found.tokenId}</span>,
                    }}
                />
            )}
            {found?.tokenId && found.project === projectName() && (
                <Section title="What it made">
                    <Made maker={`tokens/${found.tokenId}`} />
                </Section>
            )}
        </Card>
    );
}
