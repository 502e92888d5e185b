// The backlog of a queue's name in all rooms.

import type { PoolBacklog } from "conclave-client/api";
import { CircleCheck } from "lucide-react";
import type { ReactNode } from "react";

import { cli, formatDuration, formatNumber, navigate, operands, paths, plural, useCall } from "../../data";
import { Card, type Column, Empty, Table } from "../../ui";
import { Unreachable } from "../rooms/Unreachable";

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
    const read = useCall("getPool", { name: `pools/${queue}`, returnPartialSuccess: true }, { everyMs: 2000 });
    const { total, rooms = [], roomCount = 0n, unreachable = [] } = read.data ?? {};
    return (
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
    );
}
