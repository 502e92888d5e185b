// Answers "which limit is near?", and shows use by room, day and model.

import type { DailyUsage, ModelUsage, Quota, RoomSize } from "conclave-client/api";
import { useEffect } from "react";

import {
    type Pages,
    cli,
    formatBytes,
    formatDuration,
    formatNumber,
    paths,
    plural,
    shortName,
    useCall,
    usePages,
    useParam,
} from "../../data";
import {
    Banner,
    Button,
    Card,
    Chart,
    type Column,
    Columns,
    Empty,
    Legend,
    Link,
    Loaded,
    Page,
    type Series,
    Stat,
    Table,
    Tabs,
} from "../../ui";
import { POLLED, projectName } from "./grants";
import { NEAR, Share, formatAmount, shareOf, toneOfShare } from "./limits";
import { Quotas, SetQuota, StartingQuota, limitOf } from "./Quotas";
import { Reached, useRefusals } from "./Reached";

/** Measuring the rooms asks every shard. */
const SELDOM = { everyMs: 30_000 };
const DAY_MS = 86_400_000;
const CHART_DAYS = 30;
const TABS = [
    { id: "rooms", label: "By room" },
    { id: "days", label: "By day" },
    { id: "models", label: "By model" },
];

const DAY_COLUMNS: Column<DailyUsage>[] = [
    { title: "Day, UTC", cell: (usage) => usage.day },
    { title: "Requests", align: "right", cell: (usage) => formatNumber(usage.requestCount) },
    { title: "Refused", align: "right", cell: (usage) => formatNumber(usage.refusedCount) },
    {
        title: "Traffic",
        align: "right",
        wideOnly: true,
        cell: (usage) => formatBytes(usage.sentBytes + usage.receivedBytes),
    },
    {
        title: "Connected",
        align: "right",
        wideOnly: true,
        cell: (usage) => formatDuration(Number(usage.connectionSeconds) * 1000),
    },
    { title: "Stored", align: "right", wideOnly: true, cell: (usage) => formatBytes(usage.storedBytes) },
];
const MODEL_COLUMNS: Column<ModelUsage>[] = [
    { title: "Day, UTC", cell: (usage) => usage.day },
    { title: "Model", width: "2fr", cell: (usage) => usage.model },
    { title: "Requests", align: "right", wideOnly: true, cell: (usage) => formatNumber(usage.requestCount) },
    { title: "Tokens in", align: "right", cell: (usage) => formatNumber(usage.inputTokens) },
    { title: "Tokens out", align: "right", cell: (usage) => formatNumber(usage.outputTokens) },
];

interface Use {
    subject: string;
    label: string;
    field: "storedBytes" | "rooms";
    used?: bigint;
    limit?: bigint;
}

export default function Usage() {
    const [tab, setTab] = useParam("by", "rooms");
    const request = { parent: projectName(), pageSize: 1000 };
    const read = useCall("listQuotas", { parent: projectName() }, POLLED);
    const sizes = useAll(usePages("listRoomSizes", request, (page) => page.rooms, SELDOM));
    const days = useAll(usePages("listUsage", request, (page) => page.usages, SELDOM));
    const models = useAll(
        usePages("listModelUsage", request, (page) => page.usages, { ...SELDOM, enabled: tab === "models" }),
    );
    const quotas = read.data?.quotas ?? [];
    const refusals = useRefusals();
    const against = (subject: string, label: string, field: Use["field"], used?: bigint): Use => ({
        subject,
        label,
        field,
        used,
        limit: limitOf(quotas, subject, field),
    });
    const totals = [
        against("project", "Stored data", "storedBytes", sizes.data?.[0]?.storedBytes),
        against("project", "Rooms", "rooms", sizes.data?.[0]?.roomCount),
    ];
    const rooms = sizes.rows.map((room) => against(room.name, "Stored data", "storedBytes", room.storedBytes));
    const today = days.rows.find(({ day }) => day === dayOf(Date.now()));
    const content = () => (
        <>
            <Reached refusals={refusals} />
            {sizes.data && (
                <Verdict
                    isExplained={refusals.length > 0}
                    uses={[...totals, ...rooms]}
                    refused={today?.refusedCount}
                    isComplete={!sizes.hasMore}
                />
            )}
            <Columns>
                {totals.map((total) => (
                    <Total key={total.field} {...total} />
                ))}
                <Stat
                    label="Requests today"
                    value={formatNumber(today?.requestCount ?? 0)}
                    unit={today?.refusedCount ? `and ${formatNumber(today.refusedCount)} refused` : "none refused"}
                />
                <Stat
                    label="Connection time today"
                    value={formatDuration(Number(today?.connectionSeconds ?? 0) * 1000)}
                />
            </Columns>
            <Columns>
                <Month
                    label="Requests"
                    days={days.rows}
                    lines={{ admitted: "requestCount", refused: "refusedCount" }}
                    format={formatNumber}
                />
                <Month
                    label="Traffic"
                    days={days.rows}
                    lines={{ sent: "sentBytes", received: "receivedBytes" }}
                    format={formatBytes}
                    tone="teal"
                />
            </Columns>
            <Columns fill>
                <Card fill tabs={<Tabs label="Use" tabs={TABS} value={tab} onChange={setTab} />}>
                    {tab === "rooms" && <Rooms sizes={sizes} quotas={quotas} />}
                    {tab === "days" && (
                        <Table
                            label="Days"
                            read={days}
                            rows={days.rows.toReversed()}
                            keyOf={({ day }) => day}
                            columns={DAY_COLUMNS}
                        />
                    )}
                    {tab === "models" && (
                        <Table
                            label="Models"
                            read={models}
                            rows={models.rows.toReversed()}
                            keyOf={({ day, model }) => day + model}
                            columns={MODEL_COLUMNS}
                            empty="No request has gone through the model proxy."
                        />
                    )}
                </Card>
                <Quotas read={read} />
            </Columns>
        </>
    );
    const actions = (
        <>
            <StartingQuota />
            <SetQuota quotas={quotas} />
        </>
    );
    return (
        <Page title="Usage" actions={actions}>
            <Loaded read={read}>{content}</Loaded>
        </Page>
    );
}

const dayOf = (ms: number) => new Date(ms).toISOString().slice(0, 10);

/** Loads page after page. The screen shows each as it arrives. */
function useAll<Row, Response>(pages: Pages<Row, Response>): Pages<Row, Response> {
    const isDue = pages.hasMore && !pages.isFetching && !pages.error;
    useEffect(() => void (isDue && pages.loadMore()), [isDue, pages.data]);
    return pages;
}

function Verdict({
    uses,
    refused,
    isComplete,
    isExplained,
}: {
    uses: Use[];
    refused?: bigint;
    isComplete: boolean;
    isExplained: boolean;
}) {
    const shareIn = ({ used = 0n, limit }: Use) => (limit === undefined ? 0 : shareOf(used, limit));
    const worst = uses.reduce((worst, use) => (shareIn(use) > shareIn(worst) ? use : worst));
    const { subject, label, field, used, limit } = worst;
    const share = shareIn(worst);
    const audit = Boolean(refused) && (
        <Button variant="link" to={paths.project("audit", { kind: "refusal" })}>
            Review refused calls
        </Button>
    );
    if (share >= NEAR) {
        const title = `${subject === "project" ? "The project" : `“${shortName(subject)}”`} has ${share >= 1 ? "reached" : `used ${Math.floor(100 * share)}% of`} its quota of ${label.toLowerCase()}.`;
        return (
            <Banner tone={toneOfShare(share)} title={title} actions={audit}>
                {formatAmount(field, used)} of {formatAmount(field, limit)}. Delete some, or raise the quota.
            </Banner>
        );
    }
    if (isExplained) return null;
    if (refused)
        return (
            <Banner tone="warn" title={`Quotas have refused ${plural(refused, "request")} today.`} actions={audit} />
        );
    if (!isComplete) return <Banner title="Measuring the rooms…" />;
    return (
        <Banner tone="good" title="No quota of size or rooms is near.">
            No quota has refused a request today.
        </Banner>
    );
}

function Total({ label, field, used, limit }: Use) {
    const share = limit !== undefined && <Share label={label} used={used ?? 0n} limit={limit} />;
    return (
        <Stat
            label={label}
            value={formatAmount(field, used)}
            unit={share ? `of ${formatAmount(field, limit)}` : "no quota"}
            note={share}
        />
    );
}

function Month({
    label,
    days,
    lines,
    format,
    tone,
}: {
    label: string;
    days: DailyUsage[];
    lines: Record<string, keyof DailyUsage>;
    format(value: number): string;
    tone?: Series["tone"];
}) {
    const times = Array.from({ length: CHART_DAYS }, (_, index) => Date.now() - (CHART_DAYS - 1 - index) * DAY_MS);
    const byDay = new Map(days.map((usage) => [usage.day, usage]));
    const series = Object.entries(lines).map(([label, field], index): Series => ({
        label,
        tone: index > 0 ? "neutral" : tone,
        dashed: index > 0,
        values: times.map((time) => Number(byDay.get(dayOf(time))?.[field] ?? 0)),
    }));
    const total = series.flatMap(({ values }) => values).reduce((sum, value) => sum + value);
    return (
        <Stat label={label} value={format(total)} unit={`in ${CHART_DAYS} days`} note={<Legend series={series} />}>
            <Chart label={`${label} by day`} height={110} {...{ times, series, format }} />
        </Stat>
    );
}

function Rooms({ sizes, quotas }: { sizes: Pages<RoomSize>; quotas: Quota[] }) {
    const share = ({ name, storedBytes }: RoomSize) => {
        const limit = limitOf(quotas, name, "storedBytes");
        return limit === undefined ? (
            <span className="muted">none</span>
        ) : (
            <Share label={`Quota of ${name}`} used={storedBytes} limit={limit} />
        );
    };
    const columns: Column<RoomSize>[] = [
        {
            title: "Room",
            cell: ({ name }) => <Link to={paths.room(shortName(name), "settings")}>{shortName(name)}</Link>,
        },
        { title: "Mostly", width: 90, className: "muted", wideOnly: true, cell: largestPart },
        { title: "Size", width: 80, align: "right", cell: (room) => formatBytes(room.storedBytes) },
        { title: "Quota", width: 116, cell: share },
    ];
    const rows = sizes.rows.toSorted((one, other) => Number(other.storedBytes - one.storedBytes));
    return (
        <Table
            label="Sizes of rooms"
            read={sizes}
            rows={rows}
            keyOf={(room) => room.name}
            columns={columns}
            empty={<Empty title="No rooms yet" code={cli("rooms", "create", "lab")} />}
        />
    );
}

function largestPart(room: RoomSize): string {
    const parts = {
        "–": 0n,
        state: room.stateBytes,
        queues: room.queueBytes,
        messages: room.messageBytes,
        documents: room.documentBytes,
        files: room.fileBytes,
        tables: room.tableBytes,
        streams: room.streamBytes,
    };
    return Object.entries(parts).reduce((largest, part) => (part[1] > largest[1] ? part : largest))[0];
}
