// A room's domains, each with the rules that lead its paths to services, queues and files.

import type { Route, RouteCorsRule, RouteRule } from "conclave-client/api";
import { Globe, Plus, Trash2 } from "lucide-react";

import { cli, operands, paths, raw, setParams, usePages, useRoom } from "../../data";
import {
    Action,
    Card,
    Checkbox,
    type Column,
    Columns,
    Empty,
    Facts,
    Link,
    Panel,
    Segmented,
    TextField,
} from "../../ui";
import { useDraft } from "../access/grants";
import { Annotations, CURRENT, Named, RecordMenu, Records, Status, creation } from "../records/Records";

const SCOPE = "manage=routes";
const TARGETS = [
    { id: "files", label: "Files" },
    { id: "queue", label: "Queue" },
    { id: "port", label: "Port of a service" },
] as const;
const idOf = (route: Route) => route.domain;
const COLUMNS: Column<Route>[] = [
    { title: "Domain", cell: (row) => <Named icon={Globe} name={row.domain} /> },
    {
        title: "Rules",
        className: "muted",
        wideOnly: true,
        cell: (row) => row.rules.map((rule) => `${rule.path} to ${targetOf(rule)}`).join(", "),
    },
    { title: "State", width: 76, cell: (row) => <Status paused={row.paused} /> },
];

export default function Routes() {
    const { room, parent } = useRoom();
    const read = usePages("listRoutes", { parent }, (page) => page.routes, CURRENT);
    const code = cli("routes", "create", room, `${room}.localhost`, "--files", "site");
    return (
        <Records
            title="Routes"
            param="route"
            read={read}
            rows={read.rows}
            idOf={idOf}
            columns={COLUMNS}
            create={<PutRule />}
            empty={
                <Empty icon={Globe} title="No routes yet" code={code}>
                    A route is a domain that leads to the room's services, queues and files.
                </Empty>
            }
            panel={(route, onClose) => <RoutePanel key={route.name} route={route} onClose={onClose} />}
        />
    );
}

function RoutePanel({ route, onClose }: { route: Route; onClose(): void }) {
    const { room } = useRoom();
    const { name, domain, paused } = route;
    const footer = (
        <>
            <RecordMenu
                label="Route actions"
                scope={SCOPE}
                paused={paused}
                command={(verb) => cli("routes", verb, operands(room, domain))}
                pause={(paused) => raw.updateRoute({ name, paused })}
                loses={`The rules of ${domain} are lost, and another room may take the domain.`}
                remove={() => raw.deleteRoute({ name }).then(onClose)}
            />
            <PutRule route={route} />
        </>
    );
    return (
        <Panel title={domain} note={<Status paused={paused} />} footer={footer} onClose={onClose}>
            <Facts facts={{ Created: creation(route) }} />
            <Annotations annotations={route.annotations} />
            {route.rules.map((rule) => (
                <Rule key={`${rule.exact} ${rule.path}`} route={route} rule={rule} />
            ))}
        </Panel>
    );
}

function Rule({ route: { name, domain, etag, rules }, rule }: { route: Route; rule: RouteRule }) {
    const { room } = useRoom();
    const { path, target } = rule;
    const files = target.case === "files" ? target.value : undefined;
    const others = rules.filter((other) => other.path !== path);
    // A route needs at least one rule.
    const remove = others.length > 0 && (
        <Action
            small
            iconOnly
            label={`Remove the rule for ${path}`}
            submit="Remove"
            icon={Trash2}
            variant="quiet"
            scope={SCOPE}
            loses={`The rules for ${path} are lost.`}
            command={cli("routes", "update", `--remove-path=${path}`, operands(room, domain))}
            run={() => raw.updateRoute({ name, etag, rules: others })}
        />
    );
    const to =
        target.case === "queue" ? paths.queue(room, target.value) : paths.room(room, files ? "files" : "services");
    const credential = rule.public ? "Not needed" : "Needed";
    return (
        <Card padded title={path} note={rule.exact ? "only" : "and below"} actions={remove}>
            <Facts
                facts={{
                    "Leads to": <Link to={to}>{targetOf(rule)}</Link>,
                    Credential: target.case === "port" ? "As the service's spec says" : credential,
                    Prefix: rule.stripPrefix && "Removed from the path",
                    Index: files && (files.index || "index.html"),
                    "Missing files": files?.notFound,
                    "Other sites": files?.cors ? "All may read" : files?.corsRules.map(describeCors).join("; "),
                }}
            />
        </Card>
    );
}

/** Creates a route with its first rule, or sets the rule for one path. */
function PutRule({ route }: { route?: Route }) {
    const { room, parent } = useRoom();
    const { draft, bind, reset } = useDraft({
        domain: route?.domain ?? "",
        path: route ? "" : "/",
        kind: "files" as (typeof TARGETS)[number]["id"],
        files: "",
        queue: "",
        port: "",
        isPublic: false,
        stripsPrefix: false,
    });
    const { domain, path, kind } = draft;
    const isPublic = kind !== "port" && draft.isPublic;
    const stripPrefix = kind === "port" && draft.stripsPrefix;
    const targets = {
        files: { case: "files", value: { folder: draft.files.replace(/^\/+|\/+$/g, "") } },
        queue: { case: "queue", value: draft.queue },
        port: { case: "port", value: Number(draft.port) },
    } as const;
    const save = async () => {
        const rule = { path, public: isPublic, stripPrefix, target: targets[kind] };
        const others = route?.rules.filter((other) => other.exact || other.path !== path) ?? [];
        const saved = await (route
            ? raw.updateRoute({ name: route.name, etag: route.etag, rules: [...others, rule] })
            : raw.createRoute({ parent, domain, rules: [rule] }));
        setParams({ route: saved.route?.domain });
    };
    const flags = [
        `--path=${path}`,
        `--${kind}=${draft[kind] || "/"}`,
        isPublic && "--public",
        stripPrefix && "--strip-prefix",
    ];
    return (
        <Action
            label={route ? "Set rule…" : "New route"}
            submit={route ? "Save" : "Create"}
            icon={Plus}
            variant="primary"
            scope={SCOPE}
            onOpen={reset}
            command={cli("routes", route ? "update" : "create", flags, operands(room, domain))}
            run={save}
        >
            <Columns>
                <TextField required label="Domain" disabled={Boolean(route)} {...bind("domain")} />
                <TextField
                    mono
                    required
                    label="Path"
                    hint={route && "Replaces the rule for this path."}
                    {...bind("path")}
                />
            </Columns>
            <Segmented label="Target" options={TARGETS} {...bind("kind")} />
            {kind === "files" && <TextField label="Folder" hint="Empty for all files of the room" {...bind("files")} />}
            {kind === "queue" && <TextField required label="Queue" {...bind("queue")} />}
            {kind === "port" ? (
                <>
                    <TextField required type="number" min={1} max={65_535} label="Port" {...bind("port")} />
                    <Checkbox
                        label="Remove the prefix"
                        hint="The service gets the rest of the path."
                        {...bind("stripsPrefix")}
                    />
                </>
            ) : (
                <Checkbox label="Public" hint="Requests need no credential." {...bind("isPublic")} />
            )}
        </Action>
    );
}

function targetOf({ target }: RouteRule): string {
    if (target.case === "files") return target.value.folder ? `folder ${target.value.folder}` : "all files";
    return `${target.case} ${target.value}`;
}

function describeCors({
    origins,
    methods,
    allowedHeaders,
    exposedHeaders,
    maxAgeSeconds,
    credentials,
}: RouteCorsRule): string {
    const notes = [
        methods.join(" "),
        allowedHeaders.length > 0 && `may set ${allowedHeaders.join(" ")}`,
        exposedHeaders.length > 0 && `may read ${exposedHeaders.join(" ")}`,
        maxAgeSeconds > 0 && `for ${maxAgeSeconds} s`,
        credentials && "with the visitor's login",
    ];
    return [origins.join(" "), ...notes].filter(Boolean).join(", ");
}
