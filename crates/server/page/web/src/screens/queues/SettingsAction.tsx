// The form that creates a queue or changes its settings. It sends only the fields that the person has edited.

import { durationFromMs } from "@bufbuild/protobuf/wkt";
import { type Queue, type QueueSettings, QueueSettings_Overflow as Overflow } from "conclave-client/api";
import { Plus, Settings } from "lucide-react";

import { navigate, paths, raw, shortName, toMs, useRoom } from "../../data";
import { type Changes, Edit, Select, TextField, editedFields } from "../../ui";
import { type Flags, queueCommand } from "./commands";

const NUMBERS = [
    { field: "lease", kind: "seconds", label: "Lease in seconds", initial: 30 },
    { field: "maxAttempts", kind: "count", label: "Attempts (0: no limit)", initial: 10 },
    { field: "backoff", kind: "seconds", label: "First backoff in seconds", initial: 0 },
    { field: "maxBackoff", kind: "seconds", label: "Longest backoff in seconds", initial: 60 },
    { field: "maxInFlight", kind: "count", label: "Leases at once", initial: 1000 },
    { field: "maxInFlightPerConsumer", kind: "count", label: "Leases per consumer (0: no limit)", initial: 0 },
    { field: "maxItems", kind: "size", label: "Most items", initial: 10_000_000 },
    { field: "maxBytes", kind: "size", label: "Most bytes (0: no limit)", initial: 0 },
    { field: "retention", kind: "seconds", label: "Retention in seconds (0: for ever)", initial: 0 },
    { field: "deduplicationWindow", kind: "seconds", label: "Deduplication in seconds", initial: 300 },
] as const;
const LABELS = Object.fromEntries(NUMBERS.map(({ field, label }) => [field, label.replace(/ (in seconds|\().*/, "")]));
const OVERFLOWS = [
    { id: "reject", label: "Refuse new items" },
    { id: "drop-oldest", label: "Drop the oldest items" },
];

type Draft = Record<(typeof NUMBERS)[number]["field"] | "name" | "overflow" | "deadLetterQueue", string>;
type Stored = Pick<Queue, "settings" | "etag">;
type QueueChanges = Changes<Stored | undefined, Draft>;

/** Returns the properties of a `Change` or `Edit` for a queue, whose counts are no part of a conflict. */
export function storedSettings(queue: Queue) {
    const only = ({ settings, etag }: Queue): Stored => ({ settings, etag });
    return {
        record: only(queue),
        labels: LABELS,
        read: async () => only((await raw.getQueue({ name: queue.name })).queue!),
    };
}

function draftOf(name: string, settings: QueueSettings | undefined): Draft {
    const numbers = NUMBERS.map(({ field, initial }) => {
        const stored = settings?.[field] ?? initial;
        return [field, String(typeof stored === "object" ? toMs(stored) / 1000 : stored)];
    });
    const overflow = settings?.overflow === Overflow.DROP_OLDEST ? "drop-oldest" : "reject";
    return { ...Object.fromEntries(numbers), name, overflow, deadLetterQueue: settings?.deadLetterQueue ?? "" };
}

/** Without `queue`, creates one. */
export function SettingsAction({ queue }: { queue?: Queue }) {
    const { room, parent } = useRoom();
    const name = queue ? shortName(queue.name) : "";
    const stored = queue && storedSettings(queue);
    const save = async (changes: QueueChanges) => {
        const request = { name: `${parent}/queues/${changes.draft.name}`, settings: convert(changes).settings };
        await (changes.seen ? raw.updateQueue({ ...request, etag: changes.seen.etag }) : raw.createQueue(request));
        if (!queue) navigate(paths.queue(room, changes.draft.name));
    };
    const command = (changes: QueueChanges) => {
        const verb = !queue ? "create" : changes.changed.length > 0 ? "update" : "get";
        return queueCommand(verb, [room, changes.draft.name], convert(changes).flags);
    };
    const look = queue
        ? { label: "Settings…", icon: Settings, title: `Settings of ${name}`, done: "Saved" }
        : { label: "Create queue", submit: "Create queue", icon: Plus };
    return (
        <Edit
            {...look}
            wide
            scope={queue ? `queues.send=${name}` : "queues.send"}
            record={stored?.record}
            read={stored?.read}
            labels={LABELS}
            draftOf={(seen) => draftOf(name, seen?.settings)}
            save={save}
            command={command}
        >
            {({ draft, bind }) => (
                <>
                    {!queue && <TextField label="Name" required placeholder="jobs" {...bind("name")} />}
                    <div className="queues-fields">
                        {NUMBERS.map(({ field, kind, label }) => (
                            <TextField
                                key={field}
                                label={label}
                                type="number"
                                required
                                min={0}
                                step={kind === "seconds" ? 0.001 : 1}
                                {...bind(field)}
                            />
                        ))}
                        <Select label="When full" options={OVERFLOWS} {...bind("overflow")} />
                        <TextField
                            label="Dead-letter queue"
                            placeholder={`${draft.name || "jobs"}.dead`}
                            {...bind("deadLetterQueue")}
                        />
                    </div>
                </>
            )}
        </Edit>
    );
}

function convert(changes: QueueChanges) {
    const edits = editedFields(changes);
    const { overflow, deadLetterQueue } = edits;
    const settings: Record<string, unknown> = {
        deadLetterQueue,
        overflow: overflow && (overflow === "reject" ? Overflow.REJECT : Overflow.DROP_OLDEST),
    };
    const flags: Flags = { overflow, "dead-letter-queue": deadLetterQueue !== undefined && [deadLetterQueue] };
    for (const { field, kind } of NUMBERS.filter(({ field }) => edits[field])) {
        const value = Math.round(Number(edits[field]) * (kind === "seconds" ? 1000 : 1));
        settings[field] = { seconds: durationFromMs, count: Number, size: BigInt }[kind](value);
        flags[field.replace(/[A-Z]/g, "-$&").toLowerCase()] = kind === "seconds" ? `${value}ms` : String(value);
    }
    return { settings, flags };
}
