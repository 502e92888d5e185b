// A room's limits and secrets, and the actions on the room as a whole.

import { Trash2 } from "lucide-react";

import { cli, formatDateTime, navigate, paths, raw, useCall, usePins, useRoom } from "../../data";
import { Action, Card, Columns, Facts, Loaded, Section, Stack } from "../../ui";
import { POLLED } from "../access/grants";
import { Export, Fork } from "./Copies";
import { FileLimits, Retention, RoomQuota, StateLimits } from "./Limits";
import { Secrets } from "./Secrets";

export default function Settings() {
    const { room, parent } = useRoom();
    const pins = usePins();
    const read = useCall("getRoom", { name: parent }, POLLED);
    const remove = async () => {
        await raw.deleteRoom({ name: parent });
        if (pins.isPinned("room", room)) pins.toggle("room", room);
        navigate(paths.project("rooms"));
    };
    const footer = (
        <>
            <span className="grow">
                <Action
                    label="Delete room…"
                    icon={Trash2}
                    scope="rooms.write"
                    confirmName={room}
                    done="Room deleted"
                    command={cli("rooms", "delete", room)}
                    run={remove}
                    loses="All its queues, state, documents, messages, files, tables, schedules, services, secrets and keys are lost. Export the room first to keep a copy."
                />
            </span>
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
