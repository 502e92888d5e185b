// Lists, creates, rotates and revokes API keys.

import { type ApiKey, ApiKeyFormat } from "conclave-client/api";
import { Ban, Check, Clock, KeyRound, ListTree, Plus, RefreshCw, ScrollText } from "lucide-react";
import { useState } from "react";

import { type Read, type ResponseOf, caller, can, formatDate, paths, raw, shortName, useParam } from "../../data";
import {
    Action,
    Ago,
    Badge,
    Card,
    Checkbox,
    type Column,
    Dialog,
    Empty,
    Filter,
    Icon,
    Menu,
    MenuItem,
    PageActions,
    Select,
    Table,
    TextField,
} from "../../ui";
import { KeepMade } from "./KeepMade";
import { Made } from "./Made";
import { LIFETIMES, NO_END, lifetime, projectCli, projectName, useDraft, useIssued } from "./grants";

type OnKey = (created: { key: string }) => void;

const isBuiltIn = (key: ApiKey) => key.format === ApiKeyFormat.BUILT_IN;
const titleOf = (key: ApiKey) => (isBuiltIn(key) ? "Built-in key" : key.displayName || "Unnamed key");

export function ApiKeys({ read }: { read: Read<ResponseOf<"listApiKeys">> }) {
    const [filter, setFilter] = useParam("q");
    const [issued, show] = useIssued();
    const onKey: OnKey = ({ key }) =>
        show({ title: "The new API key", secret: key, command: `export CONCLAVE_API_KEY=${key}` });
    const rows = (read.data?.apiKeys ?? []).filter((key) =>
        `${titleOf(key)} ${shortName(key.name)}`.toLowerCase().includes(filter.toLowerCase()),
    );
    const columns: Column<ApiKey>[] = [
        {
            title: "Name",
            width: "2fr",
            cell: (key) => (
                <span className="inline">
                    <Icon icon={KeyRound} />
                    <span className="clip">{titleOf(key)}</span>
                    {key.name === caller.source && <span className="muted small">in use here</span>}
                </span>
            ),
        },
        { title: "Id", width: "2fr", className: "mono muted", wideOnly: true, cell: (key) => shortName(key.name) },
        { title: "Rights", wideOnly: true, cell: rightsOf },
        { title: "State", width: 130, cell: stateOf },
        { title: "Created", width: 100, className: "muted", wideOnly: true, cell: (key) => formatDate(key.createTime) },
        { title: "", width: 28, cell: (key) => <KeyMenu apiKey={key} onKey={onKey} /> },
    ];
    const empty = (
        <Empty icon={KeyRound} title="No API keys" code={projectCli("keys create", "--display-name=backend")} />
    );
    return (
        <Card
            fill
            title="API keys"
            note="A key without scopes may do everything in the project"
            actions={<Filter label="Name or id" value={filter} onChange={setFilter} />}
        >
            <PageActions>
                <CreateKey onKey={onKey} />
            </PageActions>
            <Table
                label="API keys"
                read={read}
                rows={rows}
                keyOf={(key) => key.name}
                columns={columns}
                empty={filter ? "No key matches." : empty}
            />
            {issued}
        </Card>
    );
}

function rightsOf(key: ApiKey) {
    if (key.operator) return <Badge tone="violet">Operator</Badge>;
    if (key.scopes.length === 0) return isBuiltIn(key) ? "Signs tokens" : "This project";
    const rights = `${key.scopes.join(", ")} in ${key.room || "all rooms"}`;
    return (
        <span className="clip" title={rights}>
            {rights}
        </span>
    );
}

function stateOf({ ended, endTime }: ApiKey) {
    if (ended) return <Badge icon={Ban}>Ended</Badge>;
    if (endTime)
        return (
            <Badge tone="warn" icon={Clock}>
                <span>
                    Ends <Ago time={endTime} />
                </span>
            </Badge>
        );
    return (
        <Badge tone="good" icon={Check}>
            Active
        </Badge>
    );
}

function CreateKey({ onKey }: { onKey: OnKey }) {
    const { draft, bind, reset } = useDraft({ displayName: "", hours: "", operator: false, isMeshAgent: false });
    const { displayName, hours, operator, isMeshAgent } = draft;
    const format = isMeshAgent ? ApiKeyFormat.MESHAGENT : ApiKeyFormat.CONCLAVE;
    return (
        <Action
            label="Create key"
            icon={Plus}
            variant="primary"
            scope="project"
            onOpen={reset}
            command={projectCli(
                "keys create",
                `--display-name=${displayName}`,
                hours !== "" && `--ttl=${hours}h`,
                operator && "--operator",
                isMeshAgent && "--format=meshagent",
            )}
            run={() =>
                raw
                    .createApiKey({ parent: projectName(), displayName, operator, format, ttl: lifetime(hours) })
                    .then(onKey)
            }
        >
            <TextField label="Name" required placeholder="backend" {...bind("displayName")} />
            <Select label="Valid for" options={[NO_END, ...LIFETIMES]} {...bind("hours")} />
            <Checkbox label="For MeshAgent's libraries" hint="begins with ma-" {...bind("isMeshAgent")} />
            <Checkbox
                label="Operator key"
                disabled={!can("operator")}
                hint={can("operator") ? "manages the cluster and all projects" : "needs the scope operator"}
                {...bind("operator")}
            />
        </Action>
    );
}

function KeyMenu({ apiKey, onKey }: { apiKey: ApiKey; onKey: OnKey }) {
    const [hours, setHours] = useState("24");
    const [keepMade, setKeepMade] = useState(false);
    const [showsMade, setShowsMade] = useState(false);
    const { name } = apiKey;
    const id = shortName(name);
    const shared = { scope: apiKey.operator ? "operator" : "project", disabled: apiKey.ended };
    return (
        <Menu label={`Actions for ${titleOf(apiKey)}`} variant="quiet" small>
            <MenuItem icon={ScrollText} to={paths.project("audit", { q: `apiKeys/${id}` })}>
                Show in Audit
            </MenuItem>
            <MenuItem icon={ListTree} onClick={() => setShowsMade(true)}>
                Show what it made
            </MenuItem>
            {showsMade && (
                <Dialog title={`Made by ${titleOf(apiKey)}`} onClose={() => setShowsMade(false)}>
                    <div className="muted">Revoking the key ends these too, unless you keep them.</div>
                    <Made maker={`apiKeys/${id}`} />
                </Dialog>
            )}
            <Action
                label="Rotate…"
                icon={RefreshCw}
                {...shared}
                command={projectCli("keys rotate", id, `--overlap=${hours}h`)}
                run={() => raw.rotateApiKey({ name, overlap: lifetime(hours) }).then(onKey)}
            >
                <Select
                    label="Keep the old key for"
                    hint="Then the old key and its tokens stop working."
                    options={LIFETIMES}
                    value={hours}
                    onChange={setHours}
                />
            </Action>
            <Action
                label="Revoke…"
                icon={Ban}
                {...shared}
                done="Key revoked"
                onOpen={() => setKeepMade(false)}
                command={projectCli("keys revoke", id, keepMade && "--keep-made")}
                run={() => raw.revokeApiKey({ name, keepMade })}
                loses={`“${titleOf(apiKey)}” and all tokens that it signed stop working for good.${name === caller.source ? " This signs you out." : ""}`}
            >
                <KeepMade maker={`apiKeys/${id}`} value={keepMade} onChange={setKeepMade} />
            </Action>
        </Menu>
    );
}
