// The last good backup, the repository, and the running task.

import type { Backup, BackupTask } from "conclave-client/api";
import { Archive, Check, LoaderCircle, Plus, TriangleAlert } from "lucide-react";
import { useEffect, useState } from "react";

import {
    can,
    curl,
    formatBytes,
    formatDateTime,
    formatNumber,
    plural,
    raw,
    shortName,
    toMs,
    usePages,
    useParam,
} from "../../data";
import { Action, Ago, Badge, Banner, Card, type Column, Empty, Meter, Page, Split, Table, useNow } from "../../ui";
import { BackupPanel } from "./BackupPanel";
import { useStatus } from "./status";

/** Leaves a daily backup two hours to finish. */
const OLD_AFTER_MS = 26 * 3_600_000;
const IDLE_MS = 10_000;
const BUSY_MS = 500;
const SETTINGS = `[gateway]\nbackup_repository = "s3://BUCKET/backups"\nbackup_key_file = "/etc/conclave/backup-key"`;
const START = curl("POST", "/v1/backups");

const COLUMNS: Column<Backup>[] = [
    {
        title: "Taken",
        width: "minmax(142px, 2fr)",
        cell: ({ name, time }) => <b>{time ? formatDateTime(time) : shortName(name)}</b>,
    },
    { title: "Age", wideOnly: true, className: "muted", cell: ({ time }) => time && <Ago time={time} /> },
    { title: "State", width: 100, cell: (backup) => <StateBadge backup={backup} /> },
    { title: "Rooms", align: "right", cell: ({ rooms }) => formatNumber(rooms) },
    { title: "Size", align: "right", wideOnly: true, cell: ({ sizeBytes }) => formatBytes(sizeBytes) },
    {
        title: "New data",
        align: "right",
        wideOnly: true,
        className: "muted",
        cell: ({ writtenBytes }) => formatBytes(writtenBytes),
    },
];

export default function Backups() {
    const [selected, select] = useParam("backup");
    const [isBusy, setBusy] = useState(false);
    const status = useStatus(IDLE_MS, can("operator")).data;
    const list = usePages("listBackups", {}, (page) => page.backups, {
        everyMs: can("operator") ? (isBusy ? BUSY_MS : IDLE_MS) : 0,
    });
    const settings = list.data?.[0];
    const task = settings?.task;
    useEffect(() => setBusy(Boolean(task && !task.endTime)), [task]);
    const backup = list.rows.find(({ name }) => shortName(name) === selected);
    const lastMs = toMs(
        settings?.repository ? list.rows.find(({ problem }) => !problem)?.time : status?.lastBackupTime,
    );
    const start = (
        <Action
            direct
            label="Back up now"
            variant="primary"
            icon={Plus}
            scope="operator"
            disabled={isBusy}
            command={START}
            run={() => raw.startBackup({})}
        />
    );
    const empty = settings?.repository ? (
        <Empty icon={Archive} title="No backups yet" code={START}>
            Press “Back up now”. For this command, <code>CONCLAVE_TOKEN</code> must be an operator’s key, or the token
            in the link of <code>conclave dev</code>.
        </Empty>
    ) : (
        <Empty icon={Archive} title="This gateway does not know your backups" code={SETTINGS}>
            Give the gateways the repository, to list, take and restore backups here.
        </Empty>
    );
    return (
        <Page title="Backups" live={settings && true} actions={settings?.repository && start}>
            {status && !list.isLoading && <LastGood timeMs={lastMs} />}
            {task && <Task task={task} />}
            <Split
                sideWidth="420px"
                side={
                    backup &&
                    settings && (
                        <BackupPanel key={backup.name} backup={backup} settings={settings} onClose={() => select("")} />
                    )
                }
            >
                <Card
                    fill
                    title="Repository"
                    note={settings?.repository}
                    actions={
                        settings?.repository && <Badge>{settings.encrypted ? "Encrypted" : "Not encrypted"}</Badge>
                    }
                >
                    <Table
                        label="Backups"
                        read={list}
                        rows={list.rows}
                        keyOf={({ name }) => shortName(name)}
                        columns={COLUMNS}
                        selected={selected}
                        onOpen={({ name }) => select(shortName(name))}
                        empty={empty}
                    />
                </Card>
            </Split>
        </Page>
    );
}

function StateBadge({ backup: { problem, missingObjects, unreachable } }: { backup: Backup }) {
    if (problem)
        return (
            <Badge tone="bad" icon={TriangleAlert}>
                {unreachable.length > 0 ? "Partial" : "Damaged"}
            </Badge>
        );
    if (missingObjects)
        return (
            <Badge tone="warn" icon={TriangleAlert} title={plural(missingObjects, "missing object")}>
                Lacks files
            </Badge>
        );
    return (
        <Badge tone="good" icon={Check}>
            Complete
        </Badge>
    );
}

function LastGood({ timeMs }: { timeMs: number }) {
    const isOld = useNow() - timeMs > OLD_AFTER_MS;
    return (
        <Banner
            strong
            tone={isOld ? "warn" : "good"}
            title={
                timeMs ? (
                    <>
                        The last good backup was <Ago time={timeMs} />.
                    </>
                ) : (
                    "No good backup is on record."
                )
            }
        >
            <div>
                {timeMs
                    ? `It holds all writes from before ${formatDateTime(timeMs)}.`
                    : "Replicas protect against a lost machine, but not against a wrong deletion or a lost cluster."}
            </div>
            {isOld && (
                <div>
                    <b>What to do:</b> take a backup now, and schedule one for every day.
                </div>
            )}
        </Banner>
    );
}

function Task({ task }: { task: BackupTask }) {
    const { name, description, error, warnings, doneBytes, expectedBytes } = task;
    if (task.endTime) {
        return (
            <Banner
                tone={error ? "bad" : warnings.length > 0 ? "warn" : "good"}
                title={`${description} ${error ? "failed:" : "succeeded."}`}
                actions={
                    <span className="muted small">
                        {task.participant}, <Ago time={task.endTime} />
                    </span>
                }
            >
                {error || warnings.join("; ")}
            </Banner>
        );
    }
    const actions = (
        <>
            {expectedBytes > 0 && (
                <Meter label="Progress" width={160} value={Number(doneBytes) / Number(expectedBytes)} />
            )}
            <Action
                direct
                small
                label="Cancel"
                scope="operator"
                command={curl("POST", `/v1/${name}:cancel`)}
                run={() => raw.cancelBackupTask({ name })}
            />
        </>
    );
    return (
        <Banner icon={LoaderCircle} title={`${description} is running.`} actions={actions}>
            {formatBytes(doneBytes)} read so far.
        </Banner>
    );
}
