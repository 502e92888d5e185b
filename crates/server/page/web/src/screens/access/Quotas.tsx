// Lists, sets and removes quotas.

import type { Quota } from "conclave-client/api";
import { Gauge, Pencil, Plus, Trash2 } from "lucide-react";

import { type Read, type ResponseOf, can, cli, raw, useCall } from "../../data";
import {
    ABSENT,
    Card,
    Change,
    type Changes,
    type Column,
    Columns,
    Edit,
    Empty,
    Menu,
    Select,
    Table,
    TextField,
} from "../../ui";
import { projectCli, projectName, useDraft } from "./grants";
import { type Labels, changedLimits, formatAmount, limitFields, limitFlags, limitTexts } from "./limits";

const OF_PARTICIPANTS = {
    requestsPerSecond: "Requests per second",
    connections: "Connections",
    modelTokensPerDay: "Model tokens per day",
    modelTokensPerMonth: "Model tokens per month",
};
export const OF_ROOMS = { storedBytes: "Stored data", ...OF_PARTICIPANTS, containers: "Containers" };
const OF_PROJECT = { rooms: "Rooms", ...OF_ROOMS };
type Limit = keyof typeof OF_PROJECT;
const LIMITS: Record<string, Labels<Limit>> = { project: OF_PROJECT, rooms: OF_ROOMS, participants: OF_PARTICIPANTS };
const KINDS = [
    { id: "rooms", label: "Room" },
    { id: "participants", label: "Participant" },
    { id: "project", label: "Whole project" },
];

/** Returns a limit of a subject, which may come from the subject `*` of its kind. */
export function limitOf(quotas: Quota[], subject: string, limit: Limit): bigint | undefined {
    const own = (wanted: string) => quotas.find((quota) => quota.subject === wanted)?.[limit];
    return own(subject) ?? own(subject.replace(/\/.*/, "/*"));
}

const scopeOf = (subject: string) => (subject === "project" ? "operator" : "project");
const flagOf = (subject: string) => subject !== "project" && `--${subject.replace("s/", "=")}`;

function titleOf(subject: string): string {
    const [kind, name = ""] = subject.split("/");
    const { label = subject } = KINDS.find(({ id }) => id === kind) ?? {};
    return name === "*" ? `Each ${label.toLowerCase()}` : `${label} ${name}`.trim();
}

export function Quotas({ read }: { read: Read<ResponseOf<"listQuotas">> }) {
    const quotas = read.data?.quotas ?? [];
    const menu = (quota: Quota, { subject } = quota) => (
        <Menu label={`Actions for ${titleOf(subject)}`} variant="quiet" small>
            <SetQuota quotas={quotas} subject={subject} />
            <Change
                label="Remove…"
                icon={Trash2}
                scope={scopeOf(subject)}
                loses={`The limits of “${titleOf(subject)}” no longer apply.`}
                command={projectCli("quota delete", flagOf(subject))}
                record={quota}
                labels={OF_PROJECT}
                read={() => readQuota(projectName(), subject)}
                run={({ etag }) => raw.deleteQuota({ parent: projectName(), subject, etag })}
            />
        </Menu>
    );
    const columns: Column<Quota>[] = [
        { title: "Applies to", cell: (quota) => titleOf(quota.subject) },
        { title: "Limits", width: "2fr", className: "muted", cell: describe },
        { title: "", width: 28, cell: menu },
    ];
    const empty = <Empty icon={Gauge} title="No quotas" code="conclave quota set --room '*' --stored-bytes 1GiB" />;
    return (
        <Card fill title="Quotas">
            <Table
                label="Quotas"
                read={read}
                rows={quotas}
                keyOf={(quota) => quota.subject}
                columns={columns}
                empty={empty}
            />
        </Card>
    );
}

function describe(quota: Quota) {
    const set = (Object.keys(OF_PROJECT) as Limit[]).filter((key) => quota[key] !== undefined);
    const text = set.map((key) => `${formatAmount(key, quota[key])} ${OF_PROJECT[key].toLowerCase()}`).join(" · ");
    return <span title={text}>{text}</span>;
}

/** Without `subject`, the form asks for one. */
export function SetQuota({ quotas, subject: given }: { quotas: Quota[]; subject?: string }) {
    const choice = useDraft({ kind: "rooms", name: "" });
    const { kind, name } = choice.draft;
    const subject = given ?? (kind === "project" ? kind : `${kind}/${name || "*"}`);
    const labels = LIMITS[subject.split("/")[0]!]!;
    const parent = projectName();
    return (
        <Edit
            {...(given
                ? { label: "Edit quota", icon: Pencil, small: true }
                : { label: "Set quota", icon: Plus, variant: "primary" })}
            scope={scopeOf(given ?? "")}
            onOpen={choice.reset}
            identity={subject}
            record={quotas.find((quota) => quota.subject === subject)}
            {...quotaForm(parent, subject, labels, (verb, flags) => projectCli(verb, flagOf(subject), flags))}
        >
            {(form) => (
                <>
                    {!given && (
                        <Columns>
                            <Select
                                label="Applies to"
                                options={KINDS}
                                hint={!can(scopeOf(subject)) && "Needs the scope operator"}
                                {...choice.bind("kind")}
                            />
                            {kind !== "project" && (
                                <TextField label="Name" placeholder="Each one" {...choice.bind("name")} />
                            )}
                        </Columns>
                    )}
                    {limitFields(labels, form, "No limit")}
                </>
            )}
        </Edit>
    );
}

/** Lets an operator see, change and clear the quota with which new projects start. */
export function StartingQuota() {
    const parent = "projects/-";
    const read = useCall("listQuotas", { parent }, { enabled: can("operator") });
    if (!read.data) return null;
    return (
        <Edit
            label="Quota of new projects"
            icon={Gauge}
            scope="operator"
            record={read.data.quotas[0]}
            {...quotaForm(parent, "project", OF_PROJECT, (verb, flags) =>
                cli(verb.split(" "), "--new-projects", flags),
            )}
        >
            {(form) => limitFields(OF_PROJECT, form, "No limit")}
        </Edit>
    );
}

async function readQuota(parent: string, subject: string): Promise<Quota | undefined> {
    return (await raw.listQuotas({ parent })).quotas.find((quota) => quota.subject === subject);
}

/** A quota without any limit is deleted. */
function quotaForm(
    parent: string,
    subject: string,
    labels: Labels<Limit>,
    commandOf: (verb: string, flags: string[]) => string,
) {
    type QuotaChanges = Changes<Quota | undefined, Record<Limit, string>>;
    const quotaOf = (changes: QuotaChanges) => {
        const quota = { ...changes.seen, ...changedLimits(labels, changes), subject } as Quota;
        return Object.values(quota).some((value) => typeof value === "bigint") ? quota : undefined;
    };
    return {
        creates: true,
        labels: OF_PROJECT,
        done: "Quota saved",
        read: () => readQuota(parent, subject),
        draftOf: (quota: Quota | undefined) => limitTexts(OF_PROJECT, quota),
        command: (changes: QuotaChanges) =>
            quotaOf(changes) ? commandOf("quota set", limitFlags(labels, changes)) : commandOf("quota delete", []),
        save: (changes: QuotaChanges) => {
            const [quota, etag] = [quotaOf(changes), changes.seen?.etag ?? ABSENT];
            return quota ? raw.putQuota({ parent, quota, etag }) : raw.deleteQuota({ parent, subject, etag });
        },
    };
}
