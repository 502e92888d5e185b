// The tables of hosts, and the panel of one host.

import { type ClusterHost, ClusterHost_State as State, ClusterHost_Stop as Stop } from "conclave-client/api";
import { Check, Clock, LogOut, X } from "lucide-react";

import { formatBytes, formatDateTime, navigate, paths, shortName, toMs, useCall, useParam } from "../../data";
import { Badge, Card, Chart, type Column, Facts, Menu, Meter, Panel, Section, Split, Table, useMedia } from "../../ui";
import { HostActions } from "./HostActions";
import type { ViewProps } from "./status";
import { RoleLegend, Strip } from "./Strip";

const STOP_WORDS = { [Stop.UNSPECIFIED]: "Unknown", [Stop.SAFE]: "Yes", [Stop.WAIT]: "Wait", [Stop.UNSAFE]: "No" };
const idOf = (host: ClusterHost) => shortName(host.name);

export function HostsAndShards(props: ViewProps) {
    const { cluster } = props;
    const isNarrow = useMedia("(max-width: 1240px)");
    const strip: Column<ClusterHost> = {
        title: cluster.shards.length > 1 ? `Shards 0 to ${cluster.shards.length - 1}` : "Shard 0",
        cell: ({ name }) => <Strip cluster={cluster} name={name} />,
        wideOnly: true,
    };
    const columns = useColumns(props, isNarrow ? [strip] : [strip, LEADS, DISK]);
    return (
        <Card plain title="Hosts and shards" actions={<RoleLegend />} className="cluster-hosts">
            <Table
                label="Hosts"
                rows={cluster.hosts}
                keyOf={idOf}
                columns={columns}
                rowHeight={41}
                onOpen={(host) => navigate(paths.cluster("hosts", { host: idOf(host) }))}
            />
        </Card>
    );
}

export function Hosts(props: ViewProps) {
    const [selected, select] = useParam("host");
    const host = props.cluster.hosts.find((host) => idOf(host) === selected);
    const problem: Column<ClusterHost> = {
        title: "Problem",
        cell: ({ problem, diskProblem }) => problem || (diskProblem ? `the disk ${diskProblem}` : "–"),
        className: "muted",
        wideOnly: true,
    };
    const version: Column<ClusterHost> = {
        title: "Version",
        width: 70,
        cell: (host) => host.version || "–",
        wideOnly: true,
    };
    const columns = useColumns(props, host ? [problem] : [problem, version, LEADS, DISK]);
    return (
        <Split side={host && <HostPanel key={host.name} {...props} host={host} onClose={() => select("")} />}>
            <Card fill className="cluster-hosts">
                <Table
                    label="Hosts"
                    rows={props.cluster.hosts}
                    keyOf={idOf}
                    columns={columns}
                    selected={selected}
                    onOpen={(host) => select(idOf(host))}
                />
            </Card>
        </Split>
    );
}

const LEADS: Column<ClusterHost> = {
    title: "Leads",
    width: 44,
    align: "right",
    wideOnly: true,
    cell: (host) => (host.downTime ? "–" : host.leads),
};

/** A word for each `diskProblem`. The last one stands for the other lacks of space. */
const DISK_WORDS: [RegExp, string][] = [
    [/hangs/, "Hangs"],
    [/slower/, "Slow"],
    [/filling/, "Filling"],
    [/./, "Tight"],
];

function diskTrouble({ disk, diskProblem, refusedProjects }: ClusterHost): string | undefined {
    if (disk && disk.freeBytes < disk.reserveBytes) return "Full";
    const word = DISK_WORDS.find(([pattern]) => pattern.test(diskProblem))?.[1];
    return word ?? (refusedProjects.length > 0 ? "Filling" : undefined);
}

const DISK: Column<ClusterHost> = {
    title: "Disk",
    width: 100,
    wideOnly: true,
    cell(host) {
        const { disk, diskProblem } = host;
        if (!disk?.totalBytes) return <span className="muted">unknown</span>;
        const used = 1 - Number(disk.freeBytes) / Number(disk.totalBytes);
        const trouble = diskTrouble(host);
        const tone = trouble === "Full" || trouble === "Hangs" ? "bad" : trouble || used > 0.9 ? "warn" : "neutral";
        return (
            <span className="inline" title={diskProblem && `The disk ${diskProblem}.`}>
                <Meter label="Disk" value={used} tone={tone} width={48} />
                {trouble ?? `${Math.round(100 * used)}%`}
            </span>
        );
    },
};

function useColumns(
    { cluster: { hosts }, staleSince }: ViewProps,
    middle: Column<ClusterHost>[],
): Column<ClusterHost>[] {
    const isPhone = useMedia("(max-width: 760px)");
    const widthOf = (texts: string[]) => Math.min(180, 14 + 6.6 * Math.max(...texts.map(({ length }) => length), 4));
    const zone: Column<ClusterHost> = {
        title: "Zone",
        width: widthOf(hosts.map(({ zone }) => zone)),
        cell: ({ zone }) => zone,
        className: "muted",
        wideOnly: true,
    };
    // A phone has no column for the disk.
    const state = (host: ClusterHost) => {
        const trouble = isPhone && diskTrouble(host);
        return (
            <span>
                <StateBadge host={host} />
                {trouble && <div className="small toned tone-warn">Disk {trouble.toLowerCase()}</div>}
            </span>
        );
    };
    return [
        {
            title: "Host",
            width: widthOf(hosts.map((host) => host.displayName)),
            cell: (host) => <b title={host.address}>{host.displayName}</b>,
        },
        ...(hosts.some(({ zone }) => zone) ? [zone] : []),
        { title: "State", width: 90, cell: state },
        ...middle,
        {
            title: "Safe to stop?",
            width: isPhone ? "1fr" : 180,
            className: "cluster-wrap",
            cell: (host) => <SafeToStop host={host} staleSince={staleSince} />,
        },
        {
            title: "",
            width: 26,
            wideOnly: true,
            cell: (host) => (
                <Menu small variant="quiet" label={`Actions for ${host.displayName}`}>
                    <HostActions host={host} />
                </Menu>
            ),
        },
    ];
}

function StateBadge({ host }: { host: ClusterHost }) {
    if (host.downTime)
        return (
            <Badge tone="bad" icon={X} title={`Since ${formatDateTime(host.downTime)}`}>
                {host.state === State.LOST ? "Lost" : "Down"}
            </Badge>
        );
    if (host.state === State.NOT_READY)
        return (
            <Badge tone="warn" icon={Clock} title={host.problem}>
                Not ready
            </Badge>
        );
    if (host.draining)
        return (
            <Badge tone="accent" icon={LogOut}>
                {host.replicas > 0 ? "Draining" : "Drained"}
            </Badge>
        );
    return (
        <Badge tone="good" icon={Check}>
            Serving
        </Badge>
    );
}

/** An old "Yes" would be dangerous, so it is withheld. */
function SafeToStop({ host, staleSince }: { host: ClusterHost; staleSince: number }) {
    const [stop, reason] = staleSince ? [Stop.UNSPECIFIED, "the status is old"] : [host.stop, host.stopReason];
    return (
        <span>
            <b>{STOP_WORDS[stop]}</b>
            <span className="muted">, {reason}</span>
        </span>
    );
}

function HostPanel({ cluster, staleSince, host, onClose }: ViewProps & { host: ClusterHost; onClose(): void }) {
    const samples = useCall("getHost", { name: host.name }, { everyMs: 5000 }).data?.samples ?? [];
    const chart = (title: string, label: string, values: number[]) => (
        <Section title={title}>
            <Chart label={title} times={samples.map(({ time }) => toMs(time))} series={[{ label, values }]} />
        </Section>
    );
    const facts = {
        State: <StateBadge host={host} />,
        "Safe to stop?": <SafeToStop host={host} staleSince={staleSince} />,
        "Down since": host.downTime && formatDateTime(host.downTime),
        Problem: host.problem,
        Address: host.address,
        Zone: host.zone,
        Version: host.version,
        Id: <span className="mono small">{idOf(host)}</span>,
        Disk: host.disk && `${formatBytes(host.disk.freeBytes)} of ${formatBytes(host.disk.totalBytes)} free`,
        "Disk’s state": host.disk && (host.diskProblem ? `It ${host.diskProblem}.` : "No problem"),
        "Refuses new data of": host.refusedProjects.join(", "),
        Reserve: host.disk && formatBytes(host.disk.reserveBytes),
    };
    return (
        <Panel title={host.displayName} onClose={onClose} footer={<HostActions host={host} />}>
            <Facts facts={facts} />
            <Section title="Shards" note={`leads ${host.leads}`}>
                <Strip cluster={cluster} name={host.name} />
            </Section>
            {chart(
                "Writes per second",
                "writes",
                samples.map((sample) => sample.writesPerSecond),
            )}
            {chart(
                "Write latency, p99, in ms",
                "ms",
                samples.map((sample) => sample.writeP99Ms),
            )}
        </Panel>
    );
}
