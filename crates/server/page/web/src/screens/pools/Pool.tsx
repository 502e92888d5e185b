// One pool: the demand and the backlog of a queue's name in all rooms, and its stored settings.

import type { PoolBacklog } from "conclave-client/api";
import { CircleCheck } from "lucide-react";
import type { ReactNode } from "react";

import { caller, can, cli, formatDuration, formatNumber, navigate, operands, paths, plural, useCall } from "../../data";
import { Card, type Column, Empty, Facts, Loaded, Split, Stack, Stat, Table } from "../../ui";
import { Unreachable } from "../rooms/Unreachable";
import { FIELDS, POLLED, describe } from "./settings";
import { DeleteSettings, EditSettings } from "./SettingsActions";

const figure = (title: string, cell: (row: PoolBacklog) => ReactNode): Column<PoolBacklog> => ({
    title,
    cell,
    width: 76,
    align: "right",
});
const COLUMNS: Column<PoolBacklog>[] = [
    { title: "Room", cell: ({ room }) => room || <b>All rooms</b> },
    figure("Ready", (row) => formatNumber(row.readyCount)),
    figure("Leased", (row) => formatNumber(row.leasedCount)),
    { ...figure("Blocked", (row) => formatNumber(row.blockedCount)), wideOnly: true },
    figure("Oldest", (row) => row.oldestAge && formatDuration(row.oldestAge)),
];

export function Pool({ queue }: { queue: string }): ReactNode {
    const read = useCall("getPool", { name: `pools/${queue}`, returnPartialSuccess: true }, POLLED);
    const { total, rooms = [], roomCount = 0n, unreachable = [] } = read.data ?? {};
    const side = (
        <Stack>
            <Stat
                label="Demand"
                value={formatNumber(read.data?.demand)}
                unit="ready or running"
                note={unreachable.length > 0 ? "without the missing rooms" : "scale workers by this"}
            />
            {!caller.room && can("manage.read=pools") && <Settings queue={queue} />}
        </Stack>
    );
    return (
        <Split side={side}>
            <Card
                fill
                title={`${queue} in all rooms`}
                note={`${plural(roomCount, "room")} with items, the longest wait first`}
            >
                <Unreachable shards={unreachable} />
                <Table
                    label="Pool"
                    read={read}
                    rows={total && roomCount ? [total, ...rooms] : []}
                    keyOf={({ room }) => `/${room}`}
                    columns={COLUMNS}
                    onOpen={({ room }) => room && navigate(paths.queue(room, queue))}
                    empty={
                        <Empty
                            icon={CircleCheck}
                            title={unreachable.length > 0 ? "No other room has an item" : "No room has an item"}
                            code={cli("pools", "get", operands(queue))}
                        />
                    }
                />
            </Card>
        </Split>
    );
}

function Settings({ queue }: { queue: string }): ReactNode {
    const read = useCall("getPoolSettings", { name: `pools/${queue}` }, POLLED);
    const settings = read.data?.settings;
    const footer = settings && (
        <>
            <DeleteSettings settings={settings} />
            <EditSettings settings={settings} />
        </>
    );
    const facts = Object.fromEntries(FIELDS.map((field) => [field.label, describe(settings, field)]));
    return (
        <Card padded title="Settings and limits" footer={footer}>
            <Loaded read={read}>{() => <Facts facts={facts} />}</Loaded>
        </Card>
    );
}
