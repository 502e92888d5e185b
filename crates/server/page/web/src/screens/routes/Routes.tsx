// A room's domains, each with the rules that lead its paths to services, queues and files.

import type { Route, RouteCorsRule, RouteRule } from "conclave-client/api";
import { Globe, Trash2 } from "lucide-react";

import { cli, operands, paths, raw, usePages, useRoom } from "../../data";
import { Card, Change, type Column, Empty, Facts, Link, Panel } from "../../ui";
import { Annotations, CURRENT, Named, RecordMenu, Records, Status, creation } from "../records/Records";
import { PutRule, SCOPE, readRoute, targetOf } from "./PutRule";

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
                record={route}
                read={() => readRoute(name)}
                pause={(paused, etag) => raw.updateRoute({ name, paused, etag })}
                loses={`The rules of ${domain} are lost, and another room may take the domain.`}
                remove={(etag) => raw.deleteRoute({ name, etag }).then(onClose)}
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

function Rule({ route, rule }: { route: Route; rule: RouteRule }) {
    const { name, domain } = route;
    const { room } = useRoom();
    const { path, target } = rule;
    const files = target.case === "files" ? target.value : undefined;
    const othersOf = ({ rules }: Route) => rules.filter((other) => other.path !== path);
    // A route needs at least one rule.
    const remove = othersOf(route).length > 0 && (
        <Change
            small
            iconOnly
            label={`Remove the rule for ${path}`}
            submit="Remove"
            icon={Trash2}
            variant="quiet"
            scope={SCOPE}
            loses={`The rules for ${path} are lost.`}
            command={cli("routes", "update", `--remove-path=${path}`, operands(room, domain))}
            record={route}
            read={() => readRoute(name)}
            run={(seen) =>
                raw.updateRoute({ name, etag: seen.etag, rules: othersOf(seen), updateMask: { paths: ["rules"] } })
            }
        />
    );
    const to =
        target.case === "queue" ? paths.queue(room, target.value) : paths.room(room, files ? "files" : "services");
    const credential = rule.public ? "Not needed" : "Needed";
    return (
        <Card
            padded
            title={path}
            note={rule.exact ? "only" : "and below"}
            actions={
                <>
                    <PutRule route={route} rule={rule} />
                    {remove}
                </>
            }
        >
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
