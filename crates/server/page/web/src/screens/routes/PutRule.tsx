// The form that creates a route with its first rule, or sets the rule for one path.

import { create, toJsonString } from "@bufbuild/protobuf";
import {
    type Route,
    RouteFilesSchema,
    type RouteRule,
    RouteRuleSchema,
    UpdateRouteRequestSchema,
} from "conclave-client/api";
import { Pencil, Plus } from "lucide-react";
import { useState } from "react";

import { cli, curl, operands, raw, setParams, useRoom } from "../../data";
import { type Changes, Checkbox, Columns, Edit, type Form, Icon, Segmented, TextField } from "../../ui";

export const SCOPE = "manage=routes";
const TARGETS = [
    { id: "files", label: "Files" },
    { id: "queue", label: "Queue" },
    { id: "port", label: "Port of a service" },
] as const;

type Draft = ReturnType<typeof draftOf>;
type RuleChanges = Changes<Route | undefined, Draft>;

export async function readRoute(name: string): Promise<Route | undefined> {
    return (await raw.getRoute({ name })).route;
}

export function targetOf({ target }: RouteRule): string {
    if (target.case === "files") return target.value.folder ? `folder ${target.value.folder}` : "all files";
    return `${target.case} ${target.value}`;
}

/** Without `rule`, asks for the path. The form then starts from the rule that this path has. */
export function PutRule({ route, rule: given }: { route?: Route; rule?: RouteRule }) {
    const { room, parent } = useRoom();
    const firstPath = given?.path ?? (route ? "" : "/");
    const [path, setPath] = useState(firstPath);
    const exact = given?.exact ?? false;
    const storedIn = (route?: Route) => route?.rules.find((rule) => rule.path === path && rule.exact === exact);
    const ruleOf = ({ seen, draft }: RuleChanges) =>
        applied(draft, storedIn(seen) ?? create(RouteRuleSchema, { path, exact }));
    const rulesOf = (changes: RuleChanges) => {
        const [rules, old] = [changes.seen?.rules ?? [], storedIn(changes.seen)];
        return old ? rules.with(rules.indexOf(old), ruleOf(changes)) : [...rules, ruleOf(changes)];
    };
    const save = async (changes: RuleChanges) => {
        const { seen, draft, changed } = changes;
        if (storedIn(seen) && changed.length === 0) return;
        const saved = await (seen
            ? raw.updateRoute({ name: seen.name, etag: seen.etag, rules: rulesOf(changes) })
            : raw.createRoute({ parent, domain: draft.domain, rules: rulesOf(changes) }));
        setParams({ route: saved.route?.domain });
    };
    const command = (changes: RuleChanges) => {
        const { seen, draft } = changes;
        const rule = ruleOf(changes);
        if (!seen || rule.target.case !== "files" || rule.target.value.corsRules.length === 0)
            return cli("routes", seen ? "update" : "create", flagsOf(rule), operands(room, draft.domain));
        // The command line has no flags for the details of such rules.
        const request = create(UpdateRouteRequestSchema, { etag: seen.etag, rules: rulesOf(changes) });
        return curl("PATCH", `/v1/${seen.name}`, toJsonString(UpdateRouteRequestSchema, request));
    };
    const look = given
        ? ({ label: `Edit the rule for ${path}`, icon: Pencil, small: true, iconOnly: true, variant: "quiet" } as const)
        : ({ label: route ? "Set rule…" : "New route", icon: Plus, variant: "primary" } as const);
    return (
        <Edit
            {...look}
            savesUnchanged
            submit={route ? "Save" : "Create"}
            scope={SCOPE}
            onOpen={() => setPath(firstPath)}
            record={route}
            read={route && (() => readRoute(route.name))}
            draftOf={(route) => draftOf(route?.domain ?? "", storedIn(route))}
            save={save}
            command={command}
        >
            {(form, old = storedIn(form.seen)) => (
                <>
                    <Columns>
                        <TextField required label="Domain" disabled={Boolean(route)} {...form.bind("domain")} />
                        <TextField
                            mono
                            required
                            label="Path"
                            disabled={Boolean(given)}
                            hint={old && `Changes the rule that leads to ${targetOf(old)}.`}
                            value={path}
                            onChange={setPath}
                        />
                    </Columns>
                    <Target {...form} />
                    <Publication rule={ruleOf(form)} />
                </>
            )}
        </Edit>
    );
}

function Target({ draft: { kind }, bind }: Form<Route | undefined, Draft>) {
    return (
        <>
            <Segmented label="Target" options={TARGETS} {...bind("kind")} />
            {kind === "files" && (
                <TextField label="Folder" hint="Empty for all files of the room" {...bind("folder")} />
            )}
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
        </>
    );
}

function Publication({ rule: { public: isPublic, target } }: { rule: RouteRule }) {
    if (!isPublic) return null;
    const folder = target.case === "files" && (target.value.folder ? `the folder ${target.value.folder}` : "the room");
    return (
        <div className="note tone-warn">
            <Icon tone="warn" />
            Every visitor can {folder ? `read all files of ${folder}` : `send to the queue ${target.value}`}.
        </div>
    );
}

function draftOf(domain: string, rule: RouteRule = create(RouteRuleSchema)) {
    const { target } = rule;
    return {
        domain,
        kind: target.case ?? "files",
        folder: target.case === "files" ? target.value.folder : "",
        queue: target.case === "queue" ? target.value : "",
        port: target.case === "port" ? String(target.value) : "",
        isPublic: rule.public,
        stripsPrefix: rule.stripPrefix,
    };
}

/** Keeps the settings that the form does not show, such as the index and the rules for other sites. */
function applied(draft: Draft, rule: RouteRule): RouteRule {
    const { kind } = draft;
    const files = rule.target.case === "files" ? rule.target.value : create(RouteFilesSchema);
    const targets = {
        files: { case: "files", value: { ...files, folder: draft.folder.replace(/^\/+|\/+$/g, "") } },
        queue: { case: "queue", value: draft.queue },
        port: { case: "port", value: Number(draft.port) },
    } as const;
    const stripPrefix = draft.stripsPrefix && (kind === "port" || kind === rule.target.case);
    return { ...rule, public: kind !== "port" && draft.isPublic, stripPrefix, target: targets[kind] };
}

function flagsOf({ path, exact, public: isPublic, stripPrefix, target }: RouteRule): (string | false)[] {
    const flags = [`--path=${path}`, exact && "--exact", isPublic && "--public", stripPrefix && "--strip-prefix"];
    if (target.case !== "files") return [...flags, `--${target.case}=${target.value}`];
    const { folder, index, notFound, cors } = target.value;
    const own = [index !== "" && `--index=${index}`, notFound !== "" && `--not-found=${notFound}`, cors && "--cors"];
    return [...flags, `--files=${folder || "/"}`, ...own];
}
