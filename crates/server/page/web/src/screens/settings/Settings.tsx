// A room's limits and secrets, and the actions on the room as a whole.

import { TrashKind } from "conclave-client/api";

import { cli, formatDateTime, navigate, paths, raw, useCall, usePins, useRoom } from "../../data";
import { Card, Columns, Facts, Loaded, Section, Stack } from "../../ui";
import { POLLED } from "../access/grants";
import { Delete } from "../trash/Delete";
import { Lock } from "../trash/Lock";
import { Export, Fork } from "./Copies";
import { FileLimits, Retention, RoomQuota, StateLimits } from "./Limits";
import { Secrets } from "./Secrets";

export default function Settings() {
    const { room, parent } = useRoom();
    const pins = usePins();
    const read = useCall("getRoom", { name: parent }, POLLED);
    const { locked = false } = read.data?.room ?? {};
    const leave = () => {
        if (pins.isPinned("room", room)) pins.toggle("room", room);
        navigate(paths.project("rooms"));
    };
    const footer = (
        <>
            <span className="grow">
                <Delete
                    label="Delete room…"
                    kind={TrashKind.ROOM}
                    content="with all its content, keys and secrets"
                    disabled={locked}
                    confirmName={room}
                    record={read.data?.room}
                    read={async () => (await raw.getRoom({ name: parent })).room}
                    command={(flag) => cli("rooms", "delete", room, flag)}
                    remove={(purge, seen) => raw.deleteRoom({ name: parent, etag: seen?.etag, purge })}
                    onDeleted={leave}
                    onUndone={() => navigate(paths.room(room))}
                />
            </span>
            <Lock locked={locked} />
            <Export />
            <Fork />
        </>
    );
    return (
        <Columns>
            <Stack>
                <Card padded title="Room" footer={footer}>
                    <Loaded read={read}>
                        {({ room: found }) => (
                            <>
                                <Facts
                                    facts={{
                                        Name: room,
                                        Id: <span className="mono">{found?.uid}</span>,
                                        Created: formatDateTime(found?.createTime),
                                        Locked: locked && "It cannot be deleted.",
                                    }}
                                />
                                <Labels title="Metadata" labels={found?.metadata} />
                                <Labels title="Annotations" labels={found?.annotations} />
                            </>
                        )}
                    </Loaded>
                </Card>
                <Secrets />
            </Stack>
            <Stack>
                <StateLimits />
                <FileLimits />
                <Retention read={read} />
                <RoomQuota />
            </Stack>
        </Columns>
    );
}

function Labels({ title, labels = {} }: { title: string; labels?: Record<string, string> }) {
    return (
        Object.keys(labels).length > 0 && (
            <Section title={title}>
                <Facts facts={labels} />
            </Section>
        )
    );
}
