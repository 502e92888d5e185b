// Creates invites and spectator links. Each link is shown once, because the cluster keeps only its hash.

import { Eye, UserPlus } from "lucide-react";
import { useState } from "react";

import { address, plural } from "../../data";
import { Action, Button, Code, Dialog, Select, TextField } from "../../ui";
import { mesh } from "./commands";
import { NAME_FIELD } from "./marks";
import { useTeam } from "./openTeam";

const LIFETIMES = [
    ...[1, 7, 30, 365].map((days) => ({ id: String(days), label: `After ${plural(days, "day")}` })),
    { id: "", label: "When it is revoked" },
];

export function AddSpectatorLink() {
    const { api, name } = useTeam();
    const [days, setDays] = useState("7");
    const [url, setUrl] = useState("");
    return (
        <>
            <Action
                label="Spectator link"
                submit="Create link"
                icon={Eye}
                command={mesh("spectators", [name], { add: true, days })}
                run={async () => setUrl((await api.addSpectatorLink({ days: Number(days) || undefined })).url)}
            >
                <div>
                    Anyone with the link sees the agents, the whole chat and the tasks, and can change nothing. Memory,
                    the scratchpad and files stay hidden.
                </div>
                <Select label="The link ends" options={LIFETIMES} value={days} onChange={setDays} />
            </Action>
            {url && <NewLink title="Your spectator link" url={url} onClose={() => setUrl("")} />}
        </>
    );
}

export function Invite() {
    const { api, name } = useTeam();
    const [agent, setAgent] = useState("");
    const [role, setRole] = useState("");
    const [days, setDays] = useState("30");
    const [url, setUrl] = useState("");
    const create = async () => {
        const { invite } = await api.invite(agent, { role: role || undefined, key_days: Number(days) || undefined });
        setUrl(`${address}/join/${invite}`);
    };
    return (
        <>
            <Action
                label="Invite"
                title="Invite a guest"
                submit="Create invite"
                icon={UserPlus}
                command={mesh("invite", [name, agent], { role, "key-days": days })}
                run={create}
            >
                <div>
                    A guest runs one agent in their own editor, without an account. The invite works once, within seven
                    days.
                </div>
                <TextField label="Agent" placeholder="reviewer" {...NAME_FIELD} value={agent} onChange={setAgent} />
                <TextField label="Role" hint="For an agent that does not exist yet." value={role} onChange={setRole} />
                <Select label="The guest’s key ends" options={LIFETIMES} value={days} onChange={setDays} />
            </Action>
            {url && <NewLink title="Send this link to your guest" url={url} onClose={() => setUrl("")} />}
        </>
    );
}

function NewLink({ title, url, onClose }: { title: string; url: string; onClose(): void }) {
    return (
        <Dialog
            title={title}
            onClose={onClose}
            footer={
                <>
                    <span className="grow" />
                    <Button variant="primary" onClick={onClose}>
                        Done
                    </Button>
                </>
            }
        >
            <Code code={url} />
            <div className="muted">Copy it now: it is not shown again. You can revoke it under People.</div>
        </Dialog>
    );
}
