// Lists a project's changes and refused calls.

import type { ApiKey, AuditEvent } from "conclave-client/api";
import { Check, CircleHelp, type LucideIcon, ScrollText, X } from "lucide-react";

import {
    type Params,
    can,
    cli,
    formatClock,
    formatDate,
    formatDateTime,
    formatNumber,
    project,
    setParams,
    shortName,
    useCall,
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
    Icon,
    Page,
    Panel,
    Segmented,
    Split,
    Table,
    Tabs,
    type Tone,
    Who,
    useMedia,
} from "../../ui";
import { POLLED, projectCli, projectName } from "./grants";

/** The limit of `ListAuditEventsRequest.search`. */
const MAX_TEXTS = 32;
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
        width: "minmax(58px, 84px)",
        className: "muted",
        cell: ({ time }) => (formatDate(time) === formatDate(Date.now()) ? formatClock : formatDate)(time),
    },
    {
        title: "Caller",
        width: "minmax(56px, 160px)",
        cell: ({ participant, credential }) => (
            <Who name={participant || "unknown"} role={credential.startsWith("identityProviders/") ? "user" : ""} />
        ),
    },
    {
        title: "Call",
        width: "minmax(70px, 170px)",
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
];
const RESULT: Column<AuditEvent> = { title: "Result", width: 90, cell: resultOf };
/** A phone has space only for the sign. */
const SIGN: Column<AuditEvent> = {
    title: "",
    width: 16,
    cell(event) {
        const { word, ...look } = lookOf(event);
        return (
            <span role="img" aria-label={word} className="inline">
                <Icon {...look} />
            </span>
        );
    },
};

export default function Audit() {
    const [kind, setKind] = useParam("kind");
    const [source, setSource] = useParam("project");
    const [filter, setFilter] = useParam("q");
    const [id, setId] = useParam("event");
    const isPhone = useMedia("(max-width: 760px)");
    const wanted = useDebounced(filter.trim());
    const [participant] = useParam("caller");
    const [resource] = useParam("resource");
    const keys = useCall("listApiKeys", { parent: projectName() }, { enabled: wanted !== "" && !source });
    const search = textsFor(wanted, keys.data?.apiKeys ?? []);
    const only = (params: Params) => setParams({ caller: "", resource: "", q: "", ...params });
    const read = usePages(
        "listAuditEvents",
        { parent: source ? "projects/-" : projectName(), kind, participant, resource, search },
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
                    <Button disabled={!event.participant} onClick={() => only({ caller: event.participant })}>
                        Same caller
                    </Button>
                    <Button disabled={!event.resource} onClick={() => only({ resource: event.resource })}>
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
                    participant !== "" && `--participant=${participant}`,
                    resource !== "" && `--resource=${resource}`,
                    search.map((text) => `--search=${text}`),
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
                    actions={
                        <>
                            {(participant || resource) && (
                                <Button icon={X} title="Show all" onClick={() => only({ q: filter })}>
                                    <span className="clip">Only {participant || resource}</span>
                                </Button>
                            )}
                            <Filter label="Caller, call, subject or key" value={filter} onChange={setFilter} />
                        </>
                    }
                >
                    <Table
                        label="Audit events"
                        read={read}
                        rows={read.rows}
                        keyOf={(event) => event.id}
                        columns={[...COLUMNS, isPhone ? SIGN : RESULT]}
                        selected={id}
                        onOpen={(event) => setId(event.id)}
                        empty={
                            wanted || participant || resource
                                ? "No event matches."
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

/** Events name a key by its id, so this adds the ids of the keys whose name or participant is meant. */
function textsFor(wanted: string, keys: ApiKey[]): string[] {
    if (!wanted) return [];
    const isMeant = ({ name, displayName }: ApiKey) =>
        displayName.toLowerCase().includes(wanted.toLowerCase()) || wanted === `key-${shortName(name).slice(0, 8)}`;
    // The column Subject shows a resource and then a detail.
    const resource = /^(\S+\/\S+) /.exec(wanted)?.[1];
    return [resource ?? wanted, ...keys.filter(isMeant).map(({ name }) => `apiKeys/${shortName(name)}`)].slice(
        0,
        MAX_TEXTS,
    );
}

function lookOf({ kind, reason }: AuditEvent): { word: string; tone: Tone; icon: LucideIcon } {
    if (kind === "refusal") return { word: "Refused", tone: "bad", icon: X };
    return reason
        ? { word: "Unknown", tone: "warn", icon: CircleHelp }
        : { word: "Allowed", tone: "good", icon: Check };
}

function resultOf(event: AuditEvent) {
    const { word, ...look } = lookOf(event);
    return <Badge {...look}>{word}</Badge>;
}
