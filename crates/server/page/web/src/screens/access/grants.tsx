// The parts that all credentials share: who gets which scopes for how long, and the one showing of the secret.

import { Eye, Link2 } from "lucide-react";
import { type ReactNode, useState } from "react";

import { cli, project, viewAs } from "../../data";
import {
    Badge,
    Button,
    Code,
    Columns,
    CopyButton,
    Dialog,
    Segmented,
    Select,
    TextArea,
    TextField,
    useWrite,
} from "../../ui";

/** Credentials and quotas have no events, so their screens read again at this interval. */
export const POLLED = { everyMs: 5000 };
export const ROLES = [
    { id: "user", label: "Person" },
    { id: "agent", label: "Agent" },
    { id: "tool", label: "Tool" },
];
/** The ids are hours. */
export const LIFETIMES = [
    { id: "1", label: "1 hour" },
    { id: "24", label: "1 day" },
    { id: "168", label: "7 days" },
    { id: "720", label: "30 days" },
    { id: "8760", label: "1 year" },
];
export const NO_END = { id: "", label: "Until revoked" };

const PRESETS = Object.entries({
    "Read only":
        "rooms.read rooms.list queues.list queues.read messaging.read messaging.list state.read=* sync.read=* files.read=* streams.read=*",
    "Read and write":
        "rooms.read rooms.list queues.list queues.send queues.receive queues.signal messaging.read messaging.list messaging.send messaging.broadcast state sync files streams",
    Admin: "admin",
}).map(([label, scopes]) => ({ label, id: scopes.replaceAll(" ", "\n") }));

export const projectName = () => `projects/${project}`;
export const lifetime = (hours: string) => (hours ? { seconds: BigInt(hours) * 3600n } : undefined);
export const linesOf = (text: string) =>
    text
        .split("\n")
        .map((line) => line.trim())
        .filter(Boolean);

/** Returns a command that manages the project. `verb` is its first words. */
export function projectCli(verb: string, ...words: Parameters<typeof cli>): string {
    return cli(verb.split(" "), `--project=${project}`, ...words);
}

/** Keeps the fields of a form. `bind` gives a field its value and its handler. */
export function useDraft<Draft extends object>(initial: Draft) {
    const [draft, setDraft] = useState(initial);
    return { draft, bind: binder(draft, setDraft), reset: () => setDraft(initial) };
}

export function binder<Draft>(draft: Draft, set: (draft: Draft) => void) {
    return <Key extends keyof Draft>(key: Key) => ({
        value: draft[key],
        onChange: (value: Draft[Key]) => set({ ...draft, [key]: value }),
    });
}

/** The form of a token or room key, with its values as a request and as flags. */
export function useGrant(lifetimes: typeof LIFETIMES, firstHours: string) {
    const { draft, bind, reset } = useDraft({
        participant: "",
        role: "user",
        scopes: PRESETS[0]!.id,
        hours: firstHours,
    });
    const { participant, role, hours } = draft;
    const scopes = linesOf(draft.scopes);
    const fields = (
        <>
            <TextField label="Participant" required hint="Writes carry this name." {...bind("participant")} />
            <Columns>
                <Select label="Role" options={ROLES} {...bind("role")} />
                <Select label="Valid for" options={lifetimes} {...bind("hours")} />
            </Columns>
            <TextArea
                label="Scopes"
                mono
                required
                rows={9}
                hint="One on each line, such as queues.send=jobs, queues.signal=jobs or state.read=config/*"
                {...bind("scopes")}
            />
            <div className="inline">
                <Segmented label="Common scopes" options={PRESETS} {...bind("scopes")} />
            </div>
        </>
    );
    const flags = () => {
        // Without the flag, the command would grant `admin`.
        if (scopes.length === 0) throw new Error("enter a scope first");
        return [
            `--name=${participant}`,
            `--role=${role}`,
            hours !== "" && `--ttl=${hours}h`,
            ...scopes.map((scope) => `--scope=${scope}`),
        ];
    };
    return { fields, flags, reset, request: { participant, role, scopes, ttl: lifetime(hours) } };
}

export function Scopes({ scopes }: { scopes: string[] }) {
    return (
        <span className="inline wrap">
            {scopes.length === 0 ? "No scopes" : scopes.map((scope, index) => <Badge key={index}>{scope}</Badge>)}
        </span>
    );
}

export function ViewAs({ token, onDone }: { token: string; onDone?: () => void }) {
    const write = useWrite();
    return (
        <Button icon={Eye} onClick={() => write.run(() => viewAs(token)).then((isDone) => isDone && onDone?.())}>
            View as
        </Button>
    );
}

export interface Issued {
    title: string;
    secret: string;
    /** A command that uses the secret. */
    command: string;
    /** The screen that a link with the secret opens. */
    path?: string;
    isInvite?: boolean;
}

/** Returns the dialog that shows a new credential, and the function that opens it. */
export function useIssued(): [ReactNode, (issued: Issued) => void] {
    const [issued, show] = useState<Issued>();
    if (!issued) return [null, show];
    const { title, secret, command, path, isInvite } = issued;
    const close = () => show(undefined);
    const footer = (
        <>
            {path && (
                <CopyButton icon={Link2} text={`${location.origin}${path}#token=${secret}`}>
                    {isInvite ? "Copy invite link" : "Copy sign-in link"}
                </CopyButton>
            )}
            {path && !isInvite && <ViewAs token={secret} onDone={close} />}
            <span className="grow" />
            <Button variant="primary" onClick={close}>
                Done
            </Button>
        </>
    );
    const dialog = (
        <Dialog title={title} footer={footer} onClose={close}>
            <div>Copy it now. It is not shown again.</div>
            <Code code={{ Secret: secret, Shell: command }} />
        </Dialog>
    );
    return [dialog, show];
}
