// The services that run in a room, with their state and their logs.

import { ListServicesRequest_View as View, type Service, ServiceStatus_State as State } from "conclave-client/api";
import { Box, CircleAlert, Clock, Pause, Pencil, Play, Plus, RotateCcw, Trash2 } from "lucide-react";
import { useState } from "react";

import {
    type Time,
    cli,
    formatDateTime,
    formatNumber,
    indentJson,
    operands,
    paths,
    piped,
    raw,
    setParams,
    shortName,
    usePages,
    useParam,
    useRoom,
} from "../../data";
import {
    Action,
    Ago,
    Badge,
    Card,
    type Column,
    Empty,
    ErrorNote,
    Facts,
    Icon,
    Link,
    Menu,
    Panel,
    Section,
    Split,
    Table,
    TextArea,
    ValueView,
} from "../../ui";
import { ContainerLog } from "../logs/ContainerLog";
import { AbsentWorker } from "../records/AbsentWorker";

/** Services cause no events in the room. */
const CURRENT = { everyMs: 1000 };
const SCOPE = "manage=services";
const EXAMPLE = `metadata:
  name: clock
container:
  image: busybox:1
  command: sh -c "while date; do sleep 5; done"
`;
const idOf = (service: Service) => shortName(service.name);
const roomOf = (service: Service) => service.name.split("/")[1]!;
const deployCommand = (room: string, spec: string) => piped(spec, cli("services", "deploy", room, "/dev/stdin"));
const COLUMNS: Column<Service>[] = [
    {
        title: "Service",
        cell: (row) => (
            <span className="inline">
                <Icon icon={Box} tone="accent" />
                <span className="clip">{row.title}</span>
                {roomOf(row) === "-" && <Badge>Project</Badge>}
            </span>
        ),
    },
    { title: "State", width: 90, cell: (row) => <Status {...row} /> },
    { title: "Problem", className: "muted", wideOnly: true, cell: (row) => row.status?.error || "–" },
    { title: "Restarts", width: 60, align: "right", cell: (row) => formatNumber(row.status?.restartCount) },
    {
        title: "Started",
        width: 80,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: (row) => (row.status?.startTime ? <Ago time={row.status.startTime} /> : "–"),
    },
];

export default function Services() {
    const { room, parent } = useRoom();
    const [id, setId] = useParam("service");
    const services = usePages("listServices", { parent, view: View.ALL }, (page) => page.services, CURRENT);
    const open = services.rows.find((row) => idOf(row) === id);
    const empty = (
        <Empty icon={Box} title="No services yet" code={deployCommand(room, EXAMPLE)}>
            A service is a program that runs while its room is in use.
        </Empty>
    );
    return (
        <Split sideWidth="480px" side={open && <ServicePanel key={id} service={open} onClose={() => setId("")} />}>
            <AbsentWorker
                loss="Services neither start nor stop."
                waiting={services.rows.map(dueTime)}
                patienceMs={15_000}
            />
            <Card fill title="Services" actions={<Deploy />}>
                <Table
                    label="Services"
                    read={services}
                    rows={services.rows}
                    keyOf={(row) => row.name}
                    columns={COLUMNS}
                    selected={open?.name}
                    onOpen={(row) => setId(idOf(row))}
                    empty={empty}
                />
            </Card>
        </Split>
    );
}

/** Returns the time since which a worker should have started the service. The person's presence keeps the room in use. */
function dueTime({ paused, spec, status, createTime }: Service): Time {
    const isWanted = !paused && spec !== "" && !/"on_demand":\s*true/.test(spec);
    return isWanted && status?.state === State.STOPPED ? createTime : status?.restartTime;
}

function ServicePanel({ service, onClose }: { service: Service; onClose(): void }) {
    const { room, parent } = useRoom();
    const { name, paused, status, spec, title } = service;
    const id = idOf(service);
    const where = roomOf(service) === "-" ? " in all rooms" : "";
    const shared = (verb: string, owner = roomOf(service)) => ({
        scope: SCOPE,
        command: cli("services", verb, operands(owner, id)),
    });
    const footer = (
        <>
            <span className="grow">
                <Menu label="Service actions">
                    {spec && <Deploy service={service} />}
                    <Action
                        label={(paused ? "Resume" : "Pause") + where}
                        icon={paused ? Play : Pause}
                        {...shared(paused ? "resume" : "pause")}
                        run={() => raw.updateService({ name, paused: !paused })}
                    />
                    <Action
                        label="Delete…"
                        icon={Trash2}
                        {...shared("delete")}
                        loses={`${title} stops${where}. Its spec and its log are lost.`}
                        run={() => raw.deleteService({ name }).then(onClose)}
                    />
                </Menu>
            </span>
            <Action
                direct="labelled"
                label="Restart"
                icon={RotateCcw}
                disabled={paused}
                {...shared("restart", room)}
                done="Restarting"
                run={() => raw.restartService({ name: `${parent}/services/${id}` })}
            />
        </>
    );
    return (
        <Panel title={title} note={<Status {...service} />} footer={footer} onClose={onClose}>
            <ErrorNote error={status?.error} />
            <Facts
                facts={{
                    Started: status?.startTime && formatDateTime(status.startTime),
                    "Next start": status?.restartTime && <Ago time={status.restartTime} />,
                    "Last exit":
                        status?.exitCode !== undefined && `Code ${status.exitCode}, ${formatDateTime(status.exitTime)}`,
                    Ports: service.ports.map((port) => port.url || port.number).join(", "),
                }}
            />
            {status?.containerId ? (
                <ContainerLog container={status.containerId} />
            ) : (
                <Section title="Log" note="Only a container has one." />
            )}
            <Link to={paths.room(room, "logs", { log: `services/${id}` })}>Logs of its earlier containers</Link>
            {spec && <ValueView title="Spec" value={spec} fileName={`${id}.json`} />}
        </Panel>
    );
}

function Deploy({ service }: { service?: Service }) {
    const { room } = useRoom();
    const owner = service ? roomOf(service) : room;
    const [text, setText] = useState("");
    const deploy = async () => {
        const created = await raw.createService({
            parent: `rooms/${owner}`,
            source: { text },
            replace: Boolean(service),
            paused: service?.paused,
            gatewayUrl: service?.gatewayUrl,
        });
        setParams({ service: idOf(created.service!) });
    };
    return (
        <Action
            wide
            label={service ? "Edit spec…" : "New service"}
            submit="Deploy"
            icon={service ? Pencil : Plus}
            variant={service ? undefined : "primary"}
            scope={SCOPE}
            onOpen={() => setText(service ? indentJson(service.spec) : EXAMPLE)}
            command={deployCommand(owner, text)}
            run={deploy}
        >
            <TextArea
                mono
                required
                rows={14}
                label="Spec"
                hint="YAML or JSON. A changed spec restarts its service."
                value={text}
                onChange={setText}
            />
        </Action>
    );
}

function Status({ paused, status }: Service) {
    if (paused) return <Badge icon={Pause}>Paused</Badge>;
    if (status?.state === State.RUNNING)
        return (
            <Badge tone="good" dot>
                Running
            </Badge>
        );
    if (status?.state === State.STARTING)
        return (
            <Badge tone="accent" icon={Clock}>
                Starting
            </Badge>
        );
    return status?.state === State.BACKOFF ? (
        <Badge tone="bad" icon={CircleAlert}>
            Backoff
        </Badge>
    ) : (
        <Badge>Stopped</Badge>
    );
}
