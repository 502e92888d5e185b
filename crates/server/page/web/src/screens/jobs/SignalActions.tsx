// The forms that give a job a signal, and that create a link with which another person gives it.

import { OutcomeUnknown, RecordExists, pages } from "conclave-client";
import {
    type Job,
    type JobStep,
    type SignSignalUrlResponse,
    JobStep_Kind as Kind,
    JobStep_State as State,
} from "conclave-client/api";
import { Link2, Send } from "lucide-react";
import { type ReactNode, useState } from "react";

import {
    address,
    bytesOf,
    caller,
    can,
    cli,
    formatDateTime,
    isJson,
    isOutage,
    operands,
    raw,
    toMs,
    useRoom,
} from "../../data";
import {
    Action,
    Button,
    Checkbox,
    Code,
    Columns,
    CopyButton,
    Dialog,
    ErrorNote,
    Select,
    TextArea,
    TextField,
} from "../../ui";
import { partsOf } from "./JobLink";

const FORMATS = [
    { id: "text/plain", label: "Text" },
    { id: "application/json", label: "JSON" },
];
/** The ids are hours. */
const LIFETIMES = [
    { id: "1", label: "1 hour" },
    { id: "24", label: "1 day" },
    { id: "168", label: "7 days" },
    { id: "720", label: "30 days" },
];
const MAX_SIGNAL_BYTES = 128;
const MAX_VALUE_BYTES = 256 << 10;
const MAX_LINK_VALUE_BYTES = 1 << 10;

interface Props {
    job: Job;
    steps: JobStep[];
    /** The signal with which the forms open. Default: that of the first open wait. */
    proposed?: string;
    hasEnded: boolean;
}

interface Draft {
    signal: string;
    text: string;
    contentType: string;
    /** False to fail if the job has had the signal, as from another person while the form was open. */
    repeats: boolean;
    /** The waits that were open when the form opened. */
    seen: JobStep[];
    hours: string;
    /** Changes with each edit, so that sending the same draft again after an unknown outcome has no second effect. */
    requestId: string;
}

export function SignalActions({ job, steps, proposed, hasEnded }: Props): ReactNode {
    const { room, parent } = useRoom();
    const signalWaits = [...job.waits, ...steps].filter(({ kind }) => kind === Kind.SIGNAL);
    const isOpen = ({ state }: JobStep) => state === State.OPEN;
    const hasHad = (signal: string) =>
        signalWaits.some((wait) => wait.signal === signal && wait.state === State.COMPLETE);
    const newDraft = (): Draft => {
        const seen = signalWaits.filter(isOpen);
        const signal = proposed ?? seen[0]?.signal ?? "";
        // A job that waits for a signal again expects it again.
        const repeats = hasHad(signal) && seen.some((wait) => wait.signal === signal);
        return { signal, text: "", contentType: "text/plain", repeats, seen, hours: "168", requestId: newRequestId() };
    };
    const [draft, setDraft] = useState(newDraft);
    const [link, setLink] = useState<SignSignalUrlResponse>();
    const bind = <Field extends keyof Draft>(field: Field) => ({
        value: draft[field],
        onChange: (value: Draft[Field]) => setDraft({ ...draft, [field]: value, requestId: newRequestId() }),
    });
    const { signal, repeats, hours, requestId } = draft;
    const name = `${parent}/jobs/${job.id}`;
    // The newest wait gets the signal.
    const [awaiting] = draft.seen.filter((wait) => wait.signal === signal).sort((a, b) => toMs(b.time) - toMs(a.time));

    const give = async () => {
        const value = valueOf(draft, MAX_VALUE_BYTES);
        if (awaiting) await requireOpen(name, awaiting.name);
        try {
            await raw.signalJob({ name, signal, value, ifFirst: !repeats, requestId });
        } catch (error) {
            if (error instanceof OutcomeUnknown || isOutage(error)) throw error;
            setDraft((draft) => ({ ...draft, requestId: newRequestId() }));
            if (!(error instanceof RecordExists)) throw error;
            throw new Error(`${job.id} has had the signal “${signal}” already, so yours was not given`, {
                cause: error,
            });
        }
    };
    const sign = async () => {
        const value = valueOf(draft, MAX_LINK_VALUE_BYTES);
        setLink(await raw.signSignalUrl({ name, signal, value, ttl: { seconds: BigInt(hours) * 3600n } }));
    };
    const command = (verb: string, flag: string | false) => () => {
        const value = valueOf(draft, MAX_VALUE_BYTES);
        const valueFlag = value && `--${draft.contentType === "text/plain" ? "text" : "json"}=${draft.text}`;
        return cli("room", "jobs", verb, flag, valueFlag, operands(room, job.id, signal));
    };
    const fields = (hint: string) => (
        <>
            <Columns widths="2fr 1fr">
                <TextField label="Signal" mono required {...bind("signal")} />
                <Select label="Format" options={FORMATS} {...bind("contentType")} />
            </Columns>
            <TextArea label="Value" mono hint={hint} {...bind("text")} />
        </>
    );
    const isLate = signalWaits.some((wait) => wait.name === awaiting?.name && !isOpen(wait));
    let effect = "The job keeps the signal until it waits for it.";
    if (awaiting) effect = isLate ? `The wait “${awaiting.name}” has ended.` : `This ends the wait “${awaiting.name}”.`;
    const shared = { scope: scopeFor(job), disabled: hasEnded, onOpen: () => setDraft(newDraft()) };
    const ended = <ErrorNote error={hasEnded && "This job has ended, and takes no more signals"} />;
    return (
        <>
            <Action
                {...shared}
                label="Signed link…"
                title={`Signed link for ${job.id}`}
                submit="Create link"
                icon={Link2}
                command={command("url", `--ttl=${hours}h`)}
                run={sign}
            >
                {fields("Optional, and at most 1 KiB. The link's page shows it.")}
                <Select
                    label="Valid for"
                    options={LIFETIMES}
                    hint="The link ends early if your own credential does."
                    {...bind("hours")}
                />
                {hasHad(signal) && (
                    <ErrorNote error="This job has had the signal already. A link gives only the first of a name" />
                )}
                {ended}
            </Action>
            <Action
                {...shared}
                label="Signal…"
                title={`Signal to ${job.id}`}
                submit="Give signal"
                icon={Send}
                variant="primary"
                command={command("signal", !repeats && "--if-first")}
                run={give}
                done="Signal given"
            >
                {fields("Optional.")}
                <Checkbox label="Also if the job has had this signal before" {...bind("repeats")} />
                {!hasEnded && signal && <div className="muted">{effect}</div>}
                {ended}
            </Action>
            {link && <SignedLink link={link} signal={signal} onClose={() => setLink(undefined)} />}
        </>
    );
}

function SignedLink(props: { link: SignSignalUrlResponse; signal: string; onClose(): void }): ReactNode {
    const { link, signal, onClose } = props;
    const url = address + link.path;
    const footer = (
        <>
            <CopyButton text={url}>Copy link</CopyButton>
            <Button variant="primary" onClick={onClose}>
                Done
            </Button>
        </>
    );
    return (
        <Dialog title="The signed link" footer={footer} onClose={onClose}>
            <div>
                Until {formatDateTime(link.expireTime)}, a person with this link can give the signal “{signal}” once, in
                your name. Opening the link changes nothing.
            </div>
            <Code code={url} />
        </Dialog>
    );
}

/** The job would keep a late answer, and take it for the answer to its next wait. */
async function requireOpen(parent: string, wait: string): Promise<void> {
    for await (const { steps } of pages(raw.listJobSteps, { parent, pageSize: 1000 })) {
        if (steps.some(({ name, state }) => name === wait && state === State.OPEN)) return;
    }
    throw new Error(`the wait “${wait}” has ended since you opened this form, so nothing was sent now`);
}

/** Checks the draft, and returns its value with the bytes as they were typed. */
function valueOf({ signal, text, contentType }: Draft, maxBytes: number) {
    if (bytesOf(signal).length > MAX_SIGNAL_BYTES)
        throw new Error(`the name of a signal has at most ${MAX_SIGNAL_BYTES} bytes`);
    if (text === "") return undefined;
    if (contentType !== "text/plain" && !isJson(text))
        throw new Error("the value is not valid JSON. Correct it, or choose the format Text");
    const data = bytesOf(text);
    if (data.length > maxBytes) throw new Error(`the value is longer than ${maxBytes >> 10} KiB`);
    return { data, contentType };
}

/** A sender needs no scope of its own to signal its jobs. */
function scopeFor({ id, sender }: Job): string | undefined {
    const { queue } = partsOf(id);
    const maySend = can(`queues.submit=${queue}`) || can(`queues.send=${queue}`);
    return maySend && sender === caller.participant ? undefined : `queues.signal=${queue}`;
}

/** Pages on plain HTTP have no `crypto.randomUUID`. */
function newRequestId(): string {
    return crypto.getRandomValues(new BigUint64Array(2)).join("-");
}
