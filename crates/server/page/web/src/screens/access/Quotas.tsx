// Lists, sets and removes quotas.

import type { Quota } from "conclave-client/api";
import { Gauge, Pencil, Plus, Trash2 } from "lucide-react";

import { type Read, type ResponseOf, can, cli, raw, useCall } from "../../data";
import { Action, Card, type Column, Columns, Empty, Menu, Select, Table, TextField } from "../../ui";
import { projectCli, projectName, useDraft } from "./grants";
import { type Labels, formatAmount, useLimitFields } from "./limits";

const OF_PARTICIPANTS = { requestsPerSecond: "Requests per second", connections: "Connections" };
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
    const menu = ({ subject }: Quota) => (
        <Menu label={`Actions for ${titleOf(subject)}`} variant="quiet" small>
            <SetQuota quotas={quotas} subject={subject} />
            <Action
                label="Remove…"
                icon={Trash2}
                scope={scopeOf(subject)}
                loses={`The limits of “${titleOf(subject)}” no longer apply.`}
                command={projectCli("quota delete", flagOf(subject))}
                run={() => raw.deleteQuota({ parent: projectName(), subject })}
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
    const form = useLimitFields(
        LIMITS[subject.split("/")[0]!]!,
        quotas.find((quota) => quota.subject === subject),
    );
    const parent = projectName();
    const isEmpty = () => Object.values(form.amounts()).every((amount) => amount === undefined);
    const reset = () => [choice, form].forEach((part) => part.reset());
    return (
        <Action
            {...(given
                ? { label: "Edit quota", icon: Pencil, small: true }
                : { label: "Set quota", icon: Plus, variant: "primary" })}
            submit="Save"
            scope={scopeOf(given ?? "")}
            done="Quota saved"
            onOpen={reset}
            command={() =>
                isEmpty()
                    ? projectCli("quota delete", flagOf(subject))
                    : projectCli("quota set", flagOf(subject), form.flags())
            }
            run={() =>
                isEmpty()
                    ? raw.deleteQuota({ parent, subject })
                    : raw.putQuota({ parent, quota: { subject, ...form.amounts() } })
            }
        >
            {!given && (
                <Columns>
                    <Select
                        label="Applies to"
                        options={KINDS}
                        hint={!can(scopeOf(subject)) && "Needs the scope operator"}
                        {...choice.bind("kind")}
                    />
                    {kind !== "project" && <TextField label="Name" placeholder="Each one" {...choice.bind("name")} />}
                </Columns>
            )}
            {form.fields}
        </Action>
    );
}

/** Lets an operator see, change and clear the quota with which new projects start. */
export function StartingQuota() {
    const [parent, subject] = ["projects/-", "project"];
    const read = useCall("listQuotas", { parent }, { enabled: can("operator") });
    const present = read.data?.quotas[0];
    const form = useLimitFields(OF_PROJECT, present);
    if (!read.data) return null;
    const { modelTokensPerDay, modelTokensPerMonth } = present ?? {};
    const limits = () => ({ modelTokensPerDay, modelTokensPerMonth, ...form.amounts() });
    return (
        <Action
            label="Quota of new projects"
            icon={Gauge}
            submit="Save"
            scope="operator"
            done="Quota saved"
            onOpen={form.reset}
            command={() => cli("quota", "set", "--new-projects", form.flags())}
            run={() =>
                Object.values(limits()).every((amount) => amount === undefined)
                    ? raw.deleteQuota({ parent, subject })
                    : raw.putQuota({ parent, quota: { subject, ...limits() } })
            }
        >
            {form.fields}
        </Action>
    );
}
