// The verdict, the load, and the first lines of each list.

import { ClusterReplica_Role as Role, ClusterSeverity, type ClusterStatus, type LoadSample } from "conclave-client/api";
import { CloudOff } from "lucide-react";
import type { ReactNode } from "react";

import {
    AsideContext,
    type Time,
    formatMinute,
    formatNumber,
    paths,
    shortName,
    toMs,
    useCall,
    zoneName,
} from "../../data";
import { Ago, Banner, Card, Columns, Empty, Link, Meter, Row, Sparkline, Stat, type Tone } from "../../ui";
import { Guide } from "./Guide";
import { RemoveHost } from "./HostActions";
import { HostsAndShards } from "./Hosts";
import { EventIcon, MoveMeter, describeLag, describeMovesDone, describeStep } from "./Lists";
import { SEVERITY_TONES, type ViewProps, groupName, hostName } from "./status";

const LINES = 5;
const SPARK_POINTS = 60;
const CHECKED_BACKUPS = 10;
const BACKUPS_MS = 30_000;

export function Overview(props: ViewProps) {
    const { cluster } = props;
    return (
        <>
            <Verdict {...props} />
            <Figures cluster={cluster} />
            <HostsAndShards {...props} />
            <Columns>
                <FirstMoves cluster={cluster} />
                <BusiestShards cluster={cluster} />
                <Card title="Events" actions={<span className="muted small">{zoneName()}</span>}>
                    {cluster.events.slice(0, LINES).map((event, index) => (
                        <Row key={index} end={formatMinute(event.time)}>
                            <EventIcon event={event} />
                            <span className="clip" title={event.text}>
                                {event.text}
                            </span>
                        </Row>
                    ))}
                </Card>
            </Columns>
        </>
    );
}

function Verdict({ cluster, staleSince }: ViewProps) {
    const { severity, summary, cause, advice } = cluster.verdict!;
    if (staleSince) {
        return (
            <Banner
                strong
                tone="warn"
                icon={CloudOff}
                title="The gateway gives no status, so this one may be out of date."
            >
                <div>
                    Last verdict, <Ago time={staleSince} />: {summary}
                </div>
                <div>
                    <b>What to do:</b> stop no host. Open another gateway, or run <code>conclave status</code>.
                </div>
            </Banner>
        );
    }
    const staying = cluster.hosts.filter((host) => !host.downTime && !host.draining).length;
    const leaving = cluster.hosts.find((host) => (host.draining ? host.replicas === 0 : host.downTime));
    const mayRemove = staying >= cluster.replication && severity !== ClusterSeverity.CRITICAL;
    const actions = (
        <>
            <Guide />
            {leaving && mayRemove && (
                <RemoveHost key={leaving.name} host={leaving} label={`Remove ${leaving.displayName}…`} />
            )}
        </>
    );
    return (
        <Banner strong tone={SEVERITY_TONES[severity]} title={<span role="status">{summary}</span>} actions={actions}>
            <div>
                {cause} {/* The verdict stays current while the repository does not answer. */}
                <AsideContext value>
                    <LastBackup time={cluster.lastBackupTime} />
                </AsideContext>
            </div>
            {advice && (
                <div>
                    <b>What to do:</b> {advice}
                </div>
            )}
        </Banner>
    );
}

/** The hosts know when the last backup was taken, but only the list of backups knows whether it can be used. */
function LastBackup({ time }: { time: Time }): ReactNode {
    const read = useCall("listBackups", { pageSize: CHECKED_BACKUPS }, { everyMs: BACKUPS_MS });
    const backups = read.data?.backups ?? [];
    if (read.isLoading) return null;
    if (backups[0]?.problem) {
        const good = backups.find(({ problem }) => !problem);
        return (
            <>
                <Link to={paths.cluster("backups", { backup: shortName(backups[0].name) })}>
                    The last backup is damaged or partial.
                </Link>{" "}
                {good && (
                    <>
                        The last good one was <Ago time={good.time} />.
                    </>
                )}
            </>
        );
    }
    return time ? (
        <>
            The last backup was <Ago time={time} />.
        </>
    ) : (
        "No backup is on record."
    );
}

function Figures({ cluster: { samples, shards } }: { cluster: ClusterStatus }) {
    const figure = (label: string, valueOf: (sample: LoadSample) => number, unit = "", tone?: Tone) => {
        const now = valueOf(samples.at(-1)!);
        const values = slices(samples).map((slice) => (tone ? Math.min : Math.max)(...slice.map(valueOf)));
        return (
            <Stat
                label={label}
                value={formatNumber(now < 10 ? now : Math.round(now))}
                unit={unit}
                aside={<Sparkline values={values} tone={tone} width={120} height={38} />}
            />
        );
    };
    return (
        <Columns>
            {figure(
                "Healthy shards",
                (sample) => sample.healthyShards,
                `of ${shards.length}`,
                samples.at(-1)?.healthyShards === shards.length ? "good" : "warn",
            )}
            {figure("Writes per second", (sample) => sample.writesPerSecond)}
            {figure("Write latency, p99", (sample) => sample.writeP99Ms, "ms")}
            {figure("Connections", (sample) => Number(sample.connections))}
        </Columns>
    );
}

/** Divides the time evenly, and returns the samples that cover each part. A sparkline needs even steps. */
function slices(samples: LoadSample[]): LoadSample[][] {
    const times = samples.map(({ time }) => toMs(time) - toMs(samples[0]!.time));
    const parts = Math.min(SPARK_POINTS, samples.length);
    const after = (part: number) => times.filter((time) => time < (times.at(-1)! * part) / parts).length;
    return Array.from({ length: parts }, (_, part) =>
        samples.slice(after(part), Math.max(after(part) + 1, part + 1 < parts ? after(part + 1) : Infinity)),
    );
}

function FirstMoves({ cluster }: { cluster: ClusterStatus }) {
    const routes = new Set(
        cluster.moves.map((move) => `${hostName(cluster, move.fromHost)} → ${hostName(cluster, move.toHost)}`),
    );
    return (
        <Card
            title="Moves"
            note={routes.size === 1 && [...routes][0]}
            actions={<span className="muted small">{describeMovesDone(cluster)}</span>}
        >
            {cluster.moves.length === 0 && (
                <Empty title="No replica is moving">Replicas move when a host joins, drains or is lost.</Empty>
            )}
            {cluster.moves.slice(0, LINES).map((move, index) => (
                <Row key={index} to={paths.cluster("moves")}>
                    <span className="cluster-line">
                        <span>{groupName(move.group)}</span>
                        <span className={move.step === "waiting" ? "muted" : ""}>{describeStep(move)}</span>
                        <MoveMeter move={move} />
                        <span className="muted small clip">{describeLag(move)}</span>
                    </span>
                </Row>
            ))}
        </Card>
    );
}

function BusiestShards({ cluster }: { cluster: ClusterStatus }) {
    const busiest = [...cluster.shards.entries()]
        .sort(([, a], [, b]) => b.writesPerSecond - a.writesPerSecond)
        .slice(0, LINES);
    const most = Math.max(10, 1.08 * busiest[0]![1].writesPerSecond);
    return (
        <Card title="Busiest shards" actions={<span className="muted small">writes per second</span>}>
            {busiest.map(([number, { replicas, writesPerSecond }]) => (
                <Row key={number}>
                    <span className="cluster-line">
                        <span>{groupName(number)}</span>
                        <span className="muted clip">
                            {hostName(cluster, replicas.find(({ role }) => role === Role.LEADER)?.host)}
                        </span>
                        <Meter label="Writes" value={writesPerSecond / most} />
                        <span>{formatNumber(Math.round(writesPerSecond))}</span>
                    </span>
                </Row>
            ))}
        </Card>
    );
}
