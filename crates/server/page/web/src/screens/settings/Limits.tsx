// The limits of a room's state, files and messages, and its quota.

import { Pencil } from "lucide-react";
import { useState } from "react";

import { type Read, type ResponseOf, can, cli, formatDuration, raw, useCall, useRoom } from "../../data";
import { Action, Card, Loaded, Meter, Row, Select } from "../../ui";
import { POLLED, projectName } from "../access/grants";
import { type Amounts, type Labels, formatAmount, shareOf, toneOfShare, useLimitFields } from "../access/limits";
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
const EDIT = { label: "Edit", submit: "Save", icon: Pencil, small: true, scope: "rooms.write", done: "Limits saved" };
const REQUIRED = { required: true };

export function StateLimits() {
    const { room, parent } = useRoom();
    const read = useCall("describeState", { parent }, can("state.read") ? { ...POLLED, live: ["state"] } : {});
    const form = useLimitFields(STATE, read.data?.limits, REQUIRED);
    const edit = (
        <Action
            {...EDIT}
            title="Limits of state"
            onOpen={form.reset}
            command={() => cli("room", "state", "limits", room, form.flags())}
            run={() => raw.updateStateLimits({ parent, limits: form.amounts() })}
        >
            {form.fields}
            <div className="muted">Lower limits delete no entries, but the oldest changes leave the history.</div>
        </Action>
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
    const form = useLimitFields(FILES, read.data?.limits, REQUIRED);
    const edit = (
        <Action
            {...EDIT}
            title="Limits of files"
            onOpen={form.reset}
            command={() => cli("room", "files", "limits", room, form.flags())}
            run={() => raw.updateFileLimits({ parent, limits: form.amounts() })}
        >
            {form.fields}
        </Action>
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

export function Retention({ read }: { read: Read<ResponseOf<"getRoom">> }) {
    const { room, parent } = useRoom();
    const { maxMessages, maxBytes, maxAge } = read.data?.room?.messageRetention ?? {};
    const limits = { maxMessages, maxMessageBytes: maxBytes };
    const form = useLimitFields(MESSAGES, limits, REQUIRED);
    const [seconds, setSeconds] = useState("");
    const ages = [...new Set(["", ...AGES_IN_SECONDS, seconds])].map((id) => ({
        id,
        label: id ? formatDuration(Number(id) * 1000) : "No limit",
    }));
    const reset = () => {
        form.reset();
        setSeconds(`${maxAge?.seconds ?? ""}`);
    };
    const save = () => {
        const { maxMessages, maxMessageBytes } = form.amounts();
        const messageRetention = {
            maxMessages,
            maxBytes: maxMessageBytes,
            maxAge: seconds ? { seconds: BigInt(seconds) } : undefined,
        };
        return raw.updateRoom({ name: parent, updateMask: { paths: ["message_retention"] }, messageRetention });
    };
    const edit = (
        <Action
            {...EDIT}
            title="Messages kept"
            onOpen={reset}
            run={save}
            command={() =>
                cli("rooms", "update", room, form.flags(), seconds !== "" && `--max-message-age=${seconds}s`)
            }
        >
            {form.fields}
            <Select
                label="Age"
                hint="The oldest messages beyond any of these limits are deleted for good."
                options={ages}
                value={seconds}
                onChange={setSeconds}
            />
        </Action>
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
