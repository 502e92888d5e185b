// The limits of a room's state, files and messages, and its quota.

import type { Room } from "conclave-client/api";
import { Pencil } from "lucide-react";

import { type Read, type ResponseOf, can, cli, formatDuration, raw, useCall, useRoom } from "../../data";
import { Card, type Changes, Edit, Loaded, Meter, Row, Select } from "../../ui";
import { POLLED, projectName } from "../access/grants";
import {
    type Amounts,
    type Labels,
    changedLimits,
    formatAmount,
    limitFields,
    limitFlags,
    limitTexts,
    shareOf,
    toneOfShare,
} from "../access/limits";
import { OF_ROOMS, SetQuota, limitOf } from "../access/Quotas";

const STATE = {
    maxEntries: "Entries",
    maxBytes: "Size",
    maxChanges: "Changes kept",
    maxChangeBytes: "Size of the changes",
};
const FILES = { maxFiles: "Files", maxEmbeddedBytes: "Size on the hosts", maxObjectBytes: "Size in the object store" };
const MESSAGES = { maxMessages: "Messages", maxMessageBytes: "Size" };
const AGES_IN_SECONDS = [1, 24, 168, 720, 8760].map((hours) => String(hours * 3600));
const EDIT = { label: "Edit", icon: Pencil, small: true, scope: "rooms.write", done: "Limits saved" };

function storedLimits<Limits>({ limits, limitsEtag }: { limits?: Limits; limitsEtag: string }) {
    return { limits, etag: limitsEtag };
}

export function StateLimits() {
    const { room, parent } = useRoom();
    const read = useCall("describeState", { parent }, can("state.read") ? { ...POLLED, live: ["state"] } : {});
    const edit = read.data && (
        <Edit
            {...EDIT}
            title="Limits of state"
            labels={STATE}
            record={storedLimits(read.data)}
            read={async () => storedLimits(await raw.describeState({ parent }))}
            draftOf={({ limits }) => limitTexts(STATE, limits)}
            command={(changes) => cli("room", "state", "limits", room, limitFlags(STATE, changes))}
            save={(changes) =>
                raw.updateStateLimits({ parent, etag: changes.seen.etag, limits: changedLimits(STATE, changes) })
            }
        >
            {(form) => (
                <>
                    {limitFields(STATE, form)}
                    <div className="muted">
                        Lower limits delete no entries, but the oldest changes leave the history.
                    </div>
                </>
            )}
        </Edit>
    );
    return (
        <Card title="Limits of state" actions={edit}>
            <Loaded read={read}>
                {(data) => (
                    <Rows
                        labels={STATE}
                        limits={data.limits}
                        used={{ maxEntries: data.entryCount, maxBytes: data.sizeBytes }}
                    />
                )}
            </Loaded>
        </Card>
    );
}

export function FileLimits() {
    const { room, parent } = useRoom();
    const read = useCall("describeFiles", { parent }, can("files.read") ? { ...POLLED, live: ["files"] } : {});
    const edit = read.data && (
        <Edit
            {...EDIT}
            title="Limits of files"
            labels={FILES}
            record={storedLimits(read.data)}
            read={async () => storedLimits(await raw.describeFiles({ parent }))}
            draftOf={({ limits }) => limitTexts(FILES, limits)}
            command={(changes) => cli("room", "files", "limits", room, limitFlags(FILES, changes))}
            save={(changes) =>
                raw.updateFileLimits({ parent, etag: changes.seen.etag, limits: changedLimits(FILES, changes) })
            }
        >
            {(form) => limitFields(FILES, form)}
        </Edit>
    );
    return (
        <Card title="Limits of files" actions={edit}>
            <Loaded read={read}>
                {(data) => (
                    <Rows
                        labels={FILES}
                        limits={data.limits}
                        used={{
                            maxFiles: data.fileCount,
                            maxEmbeddedBytes: data.embeddedBytes,
                            maxObjectBytes: data.objectBytes,
                        }}
                    />
                )}
            </Loaded>
        </Card>
    );
}

function retentionDraft({ messageRetention }: Room) {
    const { maxMessages, maxBytes, maxAge } = messageRetention ?? {};
    return { ...limitTexts(MESSAGES, { maxMessages, maxMessageBytes: maxBytes }), seconds: `${maxAge?.seconds ?? ""}` };
}

function saveRetention(changes: Changes<Room, ReturnType<typeof retentionDraft>>) {
    const { name, etag, messageRetention: old } = changes.seen;
    const { maxMessages = old?.maxMessages, maxMessageBytes = old?.maxBytes } = changedLimits(MESSAGES, changes);
    const { seconds } = changes.draft;
    const chosenAge = seconds ? { seconds: BigInt(seconds) } : undefined;
    const maxAge = changes.changed.includes("seconds") ? chosenAge : old?.maxAge;
    const messageRetention = { maxMessages, maxBytes: maxMessageBytes, maxAge };
    return raw.updateRoom({ name, etag, updateMask: { paths: ["message_retention"] }, messageRetention });
}

export function Retention({ read }: { read: Read<ResponseOf<"getRoom">> }) {
    const { room, parent } = useRoom();
    const { maxMessages, maxBytes, maxAge } = read.data?.room?.messageRetention ?? {};
    const limits = { maxMessages, maxMessageBytes: maxBytes };
    const ages = (own: string) =>
        [...new Set(["", ...AGES_IN_SECONDS, own])].map((id) => ({
            id,
            label: id ? formatDuration(Number(id) * 1000) : "No limit",
        }));
    const edit = read.data?.room && (
        <Edit
            {...EDIT}
            title="Messages kept"
            labels={{ ...MESSAGES, maxBytes: MESSAGES.maxMessageBytes, maxAge: "Age" }}
            record={read.data.room}
            read={async () => (await raw.getRoom({ name: parent })).room}
            draftOf={retentionDraft}
            save={saveRetention}
            command={(changes, { seconds } = changes.draft) =>
                cli(
                    "rooms",
                    "update",
                    room,
                    limitFlags(MESSAGES, changes),
                    seconds !== "" && `--max-message-age=${seconds}s`,
                )
            }
        >
            {(form) => (
                <>
                    {limitFields(MESSAGES, form)}
                    <Select
                        label="Age"
                        hint="The oldest messages beyond any of these limits are deleted for good."
                        options={ages(retentionDraft(form.seen).seconds)}
                        {...form.bind("seconds")}
                    />
                </>
            )}
        </Edit>
    );
    return (
        <Card title="Messages kept" actions={edit}>
            <Loaded read={read}>
                {() => (
                    <>
                        <Rows labels={MESSAGES} limits={limits} />
                        <Row end={maxAge ? formatDuration(maxAge) : "no limit"}>Age</Row>
                    </>
                )}
            </Loaded>
        </Card>
    );
}

export function RoomQuota() {
    const { parent } = useRoom();
    const quotas = useCall("listQuotas", { parent: projectName() }, { ...POLLED, enabled: can("project") }).data
        ?.quotas;
    if (!quotas) return null;
    const keys = Object.keys(OF_ROOMS) as (keyof typeof OF_ROOMS)[];
    return (
        <Card title="Quota" actions={<SetQuota quotas={quotas} subject={parent} />}>
            <Rows
                labels={OF_ROOMS}
                limits={Object.fromEntries(keys.map((key) => [key, limitOf(quotas, parent, key)]))}
            />
        </Card>
    );
}

function Rows<Key extends string>({
    labels,
    limits,
    used,
}: {
    labels: Labels<Key>;
    limits?: Amounts<NoInfer<Key>>;
    used?: Amounts<NoInfer<Key>>;
}) {
    const describe = (key: Key, limit?: bigint, amount?: bigint) => {
        if (limit === undefined) return "no limit";
        if (amount === undefined) return formatAmount(key, limit);
        const share = shareOf(amount, limit);
        return (
            <span className="inline">
                {formatAmount(key, amount)} of {formatAmount(key, limit)}
                <Meter label={`${labels[key]} in use`} value={share} tone={toneOfShare(share)} width={56} />
            </span>
        );
    };
    return (Object.keys(labels) as Key[]).map((key) => (
        <Row key={key} end={describe(key, limits?.[key], used?.[key])}>
            {labels[key]}
        </Row>
    ));
}
