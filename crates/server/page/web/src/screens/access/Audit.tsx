// Lists a project's changes and refused calls.

import type { AuditEvent } from "conclave-client/api";
import { Check, CircleHelp, ScrollText, X } from "lucide-react";

import {
    can,
    cli,
    formatClock,
    formatDate,
    formatDateTime,
    formatNumber,
    project,
    useDebounced,
    usePages,
    useParam,
} from "../../data";
import {
    Badge,
    Button,
    Card,
    type Column,
    CopyCommand,
    Empty,
    Facts,
    Filter,
    Page,
    Panel,
    Segmented,
    Split,
    Table,
    Tabs,
    Who,
} from "../../ui";
import { POLLED, projectCli, projectName } from "./grants";

const KINDS = [
    { id: "", label: "All" },
    { id: "change", label: "Changes" },
    { id: "refusal", label: "Refused" },
];
const SOURCES = [
    { id: "", label: "This project" },
    { id: "none", label: "Without a project" },
];

const COLUMNS: Column<AuditEvent>[] = [
    {
        title: "Time",
        width: 84,
        className: "muted",
        wideOnly: true,
        cell: ({ time }) => (formatDate(time) === formatDate(Date.now()) ? formatClock : formatDate)(time),
    },
    {
        title: "Caller",
        width: "minmax(70px, 160px)",
        cell: ({ participant, credential }) => (
            <Who name={participant || "unknown"} role={credential.startsWith("identityProviders/") ? "user" : ""} />
        ),
    },
    {
        title: "Call",
        width: "minmax(90px, 170px)",
        cell: ({ method, count }) => (
            <>
                {method} {count > 1n && <span className="muted">× {formatNumber(count)}</span>}
            </>
        ),
    },
    {
        title: "Subject",
        wideOnly: true,
        cell: ({ resource, detail }) => (
            <>
                <span className="mono">{resource.replace(/^projects\/[^/]+\/?/, "")}</span>{" "}
                <span className="muted">{detail}</span>
            </>
        ),
    },
    { title: "Result", width: 90, cell: resultOf },
];

export default function Audit() {
    const [kind, setKind] = useParam("kind");
    const [source, setSource] = useParam("project");
    const [filter, setFilter] = useParam("q");
    const [id, setId] = useParam("event");
    const wanted = useDebounced(filter.trim());
    // A participant's name has no slash.
    const field = wanted.includes("/") ? "resource" : "participant";
    const read = usePages(
        "listAuditEvents",
        { parent: source ? "projects/-" : projectName(), kind, [field]: wanted },
        (page) => page.events,
        { ...POLLED, keep: true },
    );
    const index = read.rows.findIndex((event) => event.id === id);
    const opener = (event?: AuditEvent) => event && (() => setId(event.id));
    const event = read.rows[index];
    const panel = event && (
        <Panel
            title={event.method}
            note={resultOf(event)}
            onClose={() => setId("")}
            onPrevious={opener(read.rows[index - 1])}
            onNext={opener(read.rows[index + 1])}
            footer={
                <>
                    <Button disabled={!event.participant} onClick={() => setFilter(event.participant)}>
                        Same caller
                    </Button>
                    <Button disabled={!event.resource} onClick={() => setFilter(event.resource)}>
                        Same resource
                    </Button>
                </>
            }
        >
            <Facts
                facts={{
                    Time: formatDateTime(event.time),
                    Caller: event.participant,
                    Credential: event.credential,
                    Resource: event.resource,
                    Reason: event.reason,
                    Detail: event.detail,
                    Calls: formatNumber(event.count),
                }}
            />
        </Panel>
    );
    const actions = (
        <>
            {can("operator") && <Segmented label="Events of" options={SOURCES} value={source} onChange={setSource} />}
            <CopyCommand
                command={cli(
                    "audit",
                    source ? "--no-project" : `--project=${project}`,
                    kind !== "" && `--kind=${kind}`,
                    wanted !== "" && `--${field}=${wanted}`,
                )}
            />
        </>
    );
    const empty = (
        <Empty
            icon={ScrollText}
            title="Nothing in the last 90 days"
            code={projectCli("keys create", "--display-name=backend")}
        >
            Changes of keys, quotas and rooms appear here, and so do refused calls.
        </Empty>
    );
    return (
        <Page title="Audit" actions={actions}>
            <Split side={panel}>
                <Card
                    fill
                    tabs={<Tabs label="Kinds of event" tabs={KINDS} value={kind} onChange={setKind} />}
                    actions={<Filter label="Caller or resource" value={filter} onChange={setFilter} />}
                >
                    <Table
                        label="Audit events"
                        read={read}
                        rows={read.rows}
                        keyOf={(event) => event.id}
                        columns={COLUMNS}
                        selected={id}
                        onOpen={(event) => setId(event.id)}
                        empty={
                            wanted
                                ? "No event matches. The filter needs a whole name, such as ada or rooms/lab."
                                : kind
                                  ? "No such event in the last 90 days."
                                  : empty
                        }
                    />
                </Card>
            </Split>
        </Page>
    );
}

function resultOf({ kind, reason }: AuditEvent) {
    if (kind === "refusal")
        return (
            <Badge tone="bad" icon={X}>
                Refused
            </Badge>
        );
    return reason ? (
        <Badge tone="warn" icon={CircleHelp}>
            Unknown
        </Badge>
    ) : (
        <Badge tone="good" icon={Check}>
            Allowed
        </Badge>
    );
}
