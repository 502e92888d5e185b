// The right side of a room's head: presence, Connect, Share and the menu.

import { Code as CodeIcon, Copy, Link as LinkIcon, Pin, PinOff, Settings, Trash2, UserPlus } from "lucide-react";
import { useState } from "react";

import { address, can, cli, formatNumber, navigate, paths, project, quote, useCall, usePins, useRoom } from "../data";
import { Avatar, Button, Code, Dialog, Link, Menu, MenuItem, Section, copy } from "../ui";

export function RoomActions() {
    const { room } = useRoom();
    const pins = usePins();
    const isPinned = pins.isPinned("room", room);
    const [dialog, setDialog] = useState<"connect" | "share">();
    const close = () => setDialog(undefined);
    return (
        <>
            <Presence />
            <Button icon={CodeIcon} onClick={() => setDialog("connect")}>
                Connect
            </Button>
            <Button icon={LinkIcon} onClick={() => setDialog("share")}>
                Share
            </Button>
            <Menu label="Room menu">
                <MenuItem icon={isPinned ? PinOff : Pin} onClick={() => pins.toggle("room", room)}>
                    {isPinned ? "Unpin" : "Pin to the sidebar"}
                </MenuItem>
                <MenuItem icon={Copy} onClick={() => copy(room)}>
                    Copy name
                </MenuItem>
                <MenuItem icon={Trash2} to={paths.room(room, "trash")}>
                    Deleted content
                </MenuItem>
                <MenuItem icon={Settings} to={paths.room(room, "settings")}>
                    Export, fork or delete
                </MenuItem>
            </Menu>
            {dialog === "connect" && <Connect room={room} onClose={close} />}
            {dialog === "share" && <Share room={room} onClose={close} />}
        </>
    );
}

function Presence() {
    const { room, parent } = useRoom();
    const { data } = useCall(
        "listParticipants",
        { parent, pageSize: 1000 },
        { live: ["participants"], enabled: can("messaging.list") },
    );
    // A person with several tabs counts once.
    const roles = new Map(data?.participants.map(({ identity, role }) => [identity, role]));
    const first = [...roles].sort(([, a], [, b]) => Number(b === "user") - Number(a === "user")).slice(0, 3);
    if (roles.size === 0) return null;
    return (
        <Link to={paths.room(room, "people")} className="presence">
            {first.map(([name, role]) => (
                <Avatar key={name} name={name} role={role} />
            ))}
            <span>
                {formatNumber(roles.size)}
                {data?.nextPageToken && "+"} here
            </span>
        </Link>
    );
}

function Connect({ room, onClose }: { room: string; onClose(): void }) {
    const name = JSON.stringify(room);
    const token = cli("token", "create", "--project", project, "--room", room, "--name", "my-program");
    const programs = {
        TypeScript: [
            'import { connect } from "conclave-client";',
            "",
            "const client = connect();",
            `const room = await client.room(${name});`,
            'await room.state.put("greeting", "hello");',
            "await client.close();",
        ].join("\n"),
        Python: [
            "import conclave.blocking",
            "",
            "with conclave.blocking.connect() as client:",
            `    client.room(${name}).state.put("greeting", "hello")`,
        ].join("\n"),
        Shell: cli("room", "state", "put", room, "greeting", "--text", "hello"),
    };
    return (
        <Dialog wide title={`Connect to ${room}`} onClose={onClose}>
            <Section title="1. Set the address and a token">
                <Code
                    code={`export CONCLAVE_ADDRESS=${quote(address)}\nexport CONCLAVE_TOKEN=$(${token} --api-key "$CONCLAVE_API_KEY")`}
                />
                <span className="muted">
                    On your own machine, use the two variables that <code>conclave dev</code> prints.
                </span>
            </Section>
            <Section title="2. Write something" note="It appears here at once.">
                <Code code={programs} />
            </Section>
        </Dialog>
    );
}

function Share({ room, onClose }: { room: string; onClose(): void }) {
    const invite = () => {
        onClose();
        navigate(paths.room(room, "people"));
    };
    return (
        <Dialog
            title="Share this view"
            onClose={onClose}
            footer={
                <Button icon={UserPlus} onClick={invite}>
                    Keys and invites
                </Button>
            }
        >
            <Code code={location.href} />
            <span className="muted">
                The link keeps your filter, selection and revision. It holds no credential: a person without access
                needs a key or an invite.
            </span>
        </Dialog>
    );
}
