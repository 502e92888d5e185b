// The tabs of shards, groups, moves, gateways and events.

import {
    type ClusterEvent,
    type ClusterGateway,
    type ClusterMove,
    type ClusterShard,
    ClusterShard_State as State,
    ClusterSeverity,
    type ClusterStatus,
} from "conclave-client/api";
import { Check, CircleX, Clock, TriangleAlert, X } from "lucide-react";

import { formatDateTime, formatNumber, toMs, useParam } from "../../data";
import { Ago, Badge, Card, type Column, Empty, Filter, Icon, Meter, Table } from "../../ui";
import { SEVERITY_TONES, type ViewProps, groupName, hostName } from "./status";
import { RoleLegend, RoleMark } from "./Strip";

const STEPS = ["starting", "copying", "catching up", "voting", "ending"];
const SHARD_BADGES = {
    [State.UNSPECIFIED]: null,
    [State.HEALTHY]: (
        <Badge tone="good" icon={Check}>
            Healthy
        </Badge>
    ),
    [State.DEGRADED]: (
        <Badge tone="warn" icon={TriangleAlert}>
            Degraded
        </Badge>
    ),
    [State.ELECTING]: (
        <Badge tone="warn" icon={Clock}>
            Electing
        </Badge>
    ),
    [State.DOWN]: (
        <Badge tone="bad" icon={X}>
            Down
        </Badge>
    ),
};

export const describeStep = ({ step }: ClusterMove) => step.charAt(0).toUpperCase() + step.slice(1);
export const describeLag = ({ entriesBehind }: ClusterMove) =>
    entriesBehind ? `${formatNumber(entriesBehind)} behind` : "";
const matches = (text: string, filter: string) => text.toLowerCase().includes(filter.trim().toLowerCase());

export function describeMovesDone({ moves, movesDone }: ClusterStatus): string {
    return moves.length > 0 ? `${movesDone} of ${Number(movesDone) + moves.length} done` : "";
}

export function MoveMeter({ move }: { move: ClusterMove }) {
    return <Meter label="Steps" tone="warn" value={(STEPS.indexOf(move.step) + 1) / STEPS.length} />;
}

export function EventIcon({ event: { severity } }: { event: ClusterEvent }) {
    return <Icon tone={SEVERITY_TONES[severity]} icon={severity === ClusterSeverity.CRITICAL ? CircleX : undefined} />;
}

interface Row extends ClusterShard {
    name: string;
    /** The group of a shard, or the number of shards of a group. */
    detail?: number;
}

export function groupsOf({ shards }: ClusterStatus): Row[] {
    const groups = new Map<number | undefined, Row>();
    for (const shard of shards) {
        const { detail = 0, writesPerSecond = 0 } = groups.get(shard.group) ?? {};
        const sums = { detail: detail + 1, writesPerSecond: writesPerSecond + shard.writesPerSecond };
        groups.set(shard.group, { ...shard, ...sums, name: groupName(shard.group) });
    }
    return [...groups.values()].sort((a, b) => a.group! - b.group!);
}

export function Shards({ cluster }: ViewProps) {
    const all = cluster.shards.map((shard, number) => ({ ...shard, name: groupName(number), detail: shard.group }));
    return <Replicated cluster={cluster} noun="Shard" detailTitle="Group" all={all} />;
}

export function Groups({ cluster }: ViewProps) {
    const note = cluster.regroups ? "They split and merge as hosts and data come and go" : "Regrouping is paused";
    const advice = cluster.regroupingAdvice && `Advice: ${cluster.regroupingAdvice.replaceAll("`", "")}`;
    const all = groupsOf(cluster);
    return <Replicated cluster={cluster} noun="Group" detailTitle="Shards" all={all} note={advice || note} />;
}

interface ReplicatedProps {
    cluster: ClusterStatus;
    noun: string;
    detailTitle: string;
    all: Row[];
    note?: string;
}

function Replicated({ cluster, noun, detailTitle, all, note }: ReplicatedProps) {
    const [filter, setFilter] = useParam("q");
    const groups: Row[] = [{ ...cluster.metadataGroup!, name: groupName(undefined) }, ...all];
    const rows = groups.filter(({ name, group, state, replicas }) =>
        matches([name, group, State[state], ...replicas.map(({ host }) => hostName(cluster, host))].join(), filter),
    );
    const columns: Column<Row>[] = [
        { title: noun, width: 88, cell: ({ name }) => <b>{name}</b> },
        { title: detailTitle, width: 56, wideOnly: true, cell: ({ detail }) => detail ?? "–" },
        { title: "State", width: 96, cell: ({ state }) => SHARD_BADGES[state] },
        {
            title: "Replicas",
            cell: ({ replicas }) => (
                <span className="cluster-marks">
                    {[...replicas]
                        .sort((a, b) => a.host - b.host)
                        .map(({ host, role }, index) => (
                            <RoleMark key={index} role={role}>
                                {hostName(cluster, host)}
                            </RoleMark>
                        ))}
                </span>
            ),
        },
        {
            title: "Writes per second",
            width: 120,
            align: "right",
            wideOnly: true,
            cell: (group) => (group === groups[0] ? "–" : formatNumber(group.writesPerSecond)),
        },
    ];
    return (
        <Card
            fill
            title={`${noun}s`}
            note={note}
            actions={
                <>
                    <RoleLegend />
                    <Filter label={`${noun}, state or host`} value={filter} onChange={setFilter} />
                </>
            }
        >
            <Table
                label={`${noun}s`}
                rows={rows}
                keyOf={({ name }) => name}
                columns={columns}
                empty={`No ${noun.toLowerCase()} matches.`}
            />
        </Card>
    );
}

export function Moves({ cluster }: ViewProps) {
    const columns: Column<ClusterMove>[] = [
        { title: "Group", width: 88, cell: ({ group }) => <b>{groupName(group)}</b> },
        { title: "From", wideOnly: true, cell: (move) => hostName(cluster, move.fromHost) },
        { title: "To", cell: (move) => hostName(cluster, move.toHost) },
        { title: "Step", width: 90, cell: describeStep },
        { title: "Progress", wideOnly: true, cell: (move) => <MoveMeter move={move} /> },
        { title: "Log entries", wideOnly: true, align: "right", className: "muted", cell: describeLag },
    ];
    const empty = (
        <Empty title="No replica is moving" code="conclave node drain HOST:7100">
            Replicas move when a host joins, drains or is lost.
        </Empty>
    );
    return (
        <Card
            fill
            title="Moves"
            note={cluster.movesPaused ? `Paused: ${cluster.movesPaused}` : describeMovesDone(cluster)}
        >
            <Table
                label="Moves"
                rows={cluster.moves}
                keyOf={(move) => [move.shard, move.fromHost, move.toHost].join()}
                columns={columns}
                empty={empty}
            />
        </Card>
    );
}

const GATEWAY_COLUMNS: Column<ClusterGateway>[] = [
    {
        title: "Gateway",
        width: "3fr",
        cell: ({ name, answering }) => (
            <span className="inline">
                <b className="clip" title={name}>
                    {name}
                </b>
                {answering && <span className="muted small">this one</span>}
            </span>
        ),
    },
    {
        title: "State",
        width: 90,
        cell: ({ silent }) =>
            silent ? (
                <Badge tone="bad" icon={X}>
                    Silent
                </Badge>
            ) : (
                <Badge tone="good" icon={Check}>
                    Serving
                </Badge>
            ),
    },
    { title: "Version", width: 60, wideOnly: true, cell: ({ version }) => version },
    { title: "Started", wideOnly: true, className: "muted", cell: ({ startTime }) => <Ago time={startTime} /> },
    { title: "Last report", wideOnly: true, className: "muted", cell: ({ reportTime }) => <Ago time={reportTime} /> },
    { title: "Sessions", width: 64, align: "right", cell: ({ sessions }) => formatNumber(sessions) },
    { title: "Streams", width: 64, align: "right", wideOnly: true, cell: ({ streams }) => formatNumber(streams) },
    {
        title: "Requests per second",
        width: 140,
        align: "right",
        wideOnly: true,
        cell: ({ requestsPerSecond }) => formatNumber(requestsPerSecond),
    },
];

export function Gateways({ cluster }: ViewProps) {
    return (
        <Card fill title="Gateways" note="They hold no data, and any one can serve any client">
            <Table label="Gateways" rows={cluster.gateways} keyOf={({ name }) => name} columns={GATEWAY_COLUMNS} />
        </Card>
    );
}

const EVENT_COLUMNS: Column<ClusterEvent>[] = [
    {
        title: "Event",
        className: "cluster-wrap",
        cell: (event) => (
            <span className="inline">
                <EventIcon event={event} />
                {event.text}
            </span>
        ),
    },
    { title: "Time", width: 152, align: "right", className: "muted", cell: ({ time }) => formatDateTime(time) },
];

export function Events({ cluster }: ViewProps) {
    const [filter, setFilter] = useParam("q");
    return (
        <Card
            fill
            title="Events"
            note="As this gateway noticed them"
            actions={<Filter label="Filter events" value={filter} onChange={setFilter} />}
        >
            <Table
                label="Events"
                rows={cluster.events.filter(({ text }) => matches(text, filter))}
                keyOf={({ time, text }) => `${toMs(time)} ${text}`}
                columns={EVENT_COLUMNS}
                empty="No event matches."
            />
        </Card>
    );
}
