// The pools of a project that have stored settings, and the screen of one pool.

import type { PoolSettings } from "conclave-client/api";
import { Network } from "lucide-react";
import type { ReactNode } from "react";

import { cli, navigate, paths, shortName, useCall, useParam } from "../../data";
import { Card, type Column, Empty, Filter, Link, Page, Table } from "../../ui";
import { Pool } from "./Pool";
import { FIELDS, POLLED, describe } from "./settings";
import { EditSettings } from "./SettingsActions";

const pathOf = ({ name }: PoolSettings) => paths.project("pools", { pool: shortName(name) });
const COLUMNS: Column<PoolSettings>[] = [
    { title: "Pool", cell: (pool) => <Link to={pathOf(pool)}>{shortName(pool.name)}</Link> },
    ...FIELDS.map((field, index): Column<PoolSettings> => ({
        title: field.title,
        width: index < 2 ? 76 : 104,
        align: "right",
        wideOnly: index >= 2,
        cell: (pool) => (pool[field.key] === undefined ? "–" : describe(pool, field)),
    })),
];

export default function Pools(): ReactNode {
    const [queue] = useParam("pool");
    if (!queue) return <PoolList />;
    return (
        <Page title={queue} crumbs={[{ label: "Pools", to: paths.project("pools") }]}>
            <Pool key={queue} queue={queue} />
        </Page>
    );
}

function PoolList(): ReactNode {
    const [text, setText] = useParam("q");
    const read = useCall("listPoolSettings", {}, POLLED);
    const pools = read.data?.settings ?? [];
    const empty = (
        <Empty
            icon={Network}
            title="No pool has settings"
            code={cli("pools", "configure", "jobs", "--concurrency=200")}
        >
            A pool is the queues of one name in all rooms. Its limits hold for all its workers together.
        </Empty>
    );
    return (
        <Page title="Pools" actions={<EditSettings />}>
            <Card
                fill
                title="Pools with settings"
                actions={<Filter label="Filter pools" value={text} onChange={setText} />}
            >
                <Table
                    label="Pools"
                    read={read}
                    rows={pools.filter(({ name }) => shortName(name).toLowerCase().includes(text.toLowerCase()))}
                    keyOf={({ name }) => name}
                    columns={COLUMNS}
                    onOpen={(pool) => navigate(pathOf(pool))}
                    empty={text ? "No pool matches." : empty}
                />
            </Card>
        </Page>
    );
}
