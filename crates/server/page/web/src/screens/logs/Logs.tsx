// The logs of a room's agents: their entries as they are written, and the output of containers and services.

import { type Container, Container_State as State, ListServicesRequest_View as View } from "conclave-client/api";
import { Archive, Box, Radio } from "lucide-react";

import {
    can,
    cli,
    formatDateTime,
    operands,
    shortName,
    useCall,
    useNextPage,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import { Badge, Card, type Column, Columns, CopyCommand, Facts, Loaded, Section, Stack, Table } from "../../ui";
import { Named } from "../records/Records";
import { ContainerLog, DownloadLog, FROM_ENGINE, LogText } from "./ContainerLog";
import { Entries } from "./Entries";

/** One row of the lists. Its id is a resource name below the room, or `LIVE`. */
interface Source {
    id: string;
    name: string;
    container?: Container;
}

const LIVE = "live";
const LINES = 5000;
const COLUMNS: Column<Source>[] = [
    {
        title: "Log",
        cell: ({ id, name, container }) => <Named icon={container ? Box : id === LIVE ? Radio : Archive} name={name} />,
    },
    { title: "State", width: "max-content", cell: ({ container }) => container && <Status {...container} /> },
];

export default function Logs() {
    const { parent } = useRoom();
    const [id, setId] = useParam("log", LIVE);
    const containers = usePages(
        "listContainers",
        { parent },
        (page) =>
            page.containers.map((container) => ({
                id: `containers/${container.id}`,
                name: titleOf(container),
                container,
            })),
        { ...FROM_ENGINE, everyMs: 2000, enabled: can("manage.read=containers") },
    );
    const services = usePages(
        "listServices",
        { parent, view: View.ALL },
        (page) => page.services.map(({ name, title }) => ({ id: `services/${shortName(name)}`, name: title })),
        { everyMs: 5000, enabled: can("manage.read=services") },
    );
    const shared = {
        headless: true,
        keyOf: (row: Source) => row.id,
        columns: COLUMNS,
        selected: id,
        onOpen: (row: Source) => setId(row.id),
    };
    const [kind, name = ""] = id.split("/");
    return (
        <Columns fill widths="280px 1fr">
            <Stack>
                <Card title="Agents">
                    <Table {...shared} label="Agents" rows={[{ id: LIVE, name: "Live entries" }]} />
                </Card>
                <Card title="Containers">
                    <Table
                        {...shared}
                        label="Containers"
                        read={containers}
                        rows={containers.rows}
                        empty={can("manage.read=containers") ? "None now." : "Needs the scope manage.read=containers."}
                    />
                </Card>
                <Card title="Kept logs of services">
                    <Table
                        {...shared}
                        label="Services"
                        read={services}
                        // A room's service hides the project's service with the same id.
                        rows={services.rows.filter(
                            (row, index, all) => all.findIndex(({ id }) => id === row.id) === index,
                        )}
                        empty={
                            can("manage.read=services") ? "No services yet." : "Needs the scope manage.read=services."
                        }
                    />
                </Card>
            </Stack>
            <Stack>
                {kind === "containers" ? (
                    <Running key={name} id={name} />
                ) : kind === "services" ? (
                    <Kept key={name} service={name} />
                ) : (
                    <Entries />
                )}
            </Stack>
        </Columns>
    );
}

function Running({ id }: { id: string }) {
    const read = useCall(
        "getContainer",
        { name: `${useRoom().parent}/containers/${id}` },
        { ...FROM_ENGINE, everyMs: 2000 },
    );
    const found = read.data?.container;
    return (
        <Card fill padded title={found ? titleOf(found) : id} note={found && <Status {...found} />}>
            <Loaded read={read}>
                {({ container }) => (
                    <>
                        <Facts
                            facts={{
                                Image: container?.image,
                                Created: `${formatDateTime(container?.createTime)} by ${container?.creator}`,
                                Ended:
                                    container?.exitTime &&
                                    `${formatDateTime(container.exitTime)} ${container.exitReason}`,
                            }}
                        />
                        <ContainerLog container={id} lines={LINES} isTall />
                    </>
                )}
            </Loaded>
        </Card>
    );
}

function Kept({ service }: { service: string }) {
    const { room, parent } = useRoom();
    const read = usePages("listServiceLogs", { parent: `${parent}/services/${service}` }, (page) => page.logs, {
        everyMs: 5000,
    });
    useNextPage(read, true);
    const command = <CopyCommand iconOnly command={cli("services", "logs", operands(room, service))} />;
    return (
        <Card fill padded title={service} note="The last 8 removed containers, for 7 days" actions={command}>
            <Loaded read={read}>
                {() =>
                    read.rows.length === 0 ? (
                        <div className="empty muted">No container of this service has been removed yet.</div>
                    ) : (
                        read.rows.toReversed().map(({ container, log }) => (
                            <Section
                                key={container!.id}
                                title={formatDateTime(container!.createTime)}
                                note={[container!.image, container!.exitReason].filter(Boolean).join(" · ")}
                                actions={
                                    <>
                                        {container!.state === State.EXITED && <Status {...container!} />}
                                        <DownloadLog container={container!.id} log={log} />
                                    </>
                                }
                            >
                                <LogText log={log || "No output."} />
                            </Section>
                        ))
                    )
                }
            </Loaded>
        </Card>
    );
}

function titleOf({ displayName, service, id }: Container): string {
    return displayName || service || id;
}

function Status({ state, exitCode }: Container) {
    if (state === State.EXITED) return <Badge tone={exitCode ? "bad" : "neutral"}>Exit {exitCode}</Badge>;
    return (
        <Badge tone={state === State.RUNNING ? "good" : "accent"} dot>
            {state === State.RUNNING ? "Running" : "Starting"}
        </Badge>
    );
}
