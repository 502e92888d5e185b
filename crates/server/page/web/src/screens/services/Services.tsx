// The services that run in a room, with their state and their logs.

import { ListServicesRequest_View as View, type Service, ServiceStatus_State as State } from "conclave-client/api";
import { Box, CircleAlert, Clock, Pause, Pencil, Play, Plus, RotateCcw, Trash2 } from "lucide-react";

import {
    type Time,
    address,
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
    Change,
    type Changes,
    type Column,
    Edit,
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
    TextField,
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
const deployCommand = (room: string, spec: string, flags: (string | false)[] = []) =>
    piped(spec, cli("services", "deploy", flags, room, "/dev/stdin"));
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
    const stored = { record: service, read: () => readService(name) };
    const footer = (
        <>
            <span className="grow">
                <Menu label="Service actions">
                    {spec && <Deploy service={service} />}
                    <Change
                        label={(paused ? "Resume" : "Pause") + where}
                        icon={paused ? Play : Pause}
                        {...shared(paused ? "resume" : "pause")}
                        {...stored}
                        run={({ etag }) => raw.updateService({ name, etag, paused: !paused })}
                    />
                    <Change
                        label="Delete…"
                        icon={Trash2}
                        {...shared("delete")}
                        loses={`${title} stops${where}. Its spec and its log are lost.`}
                        {...stored}
                        run={({ etag }) => raw.deleteService({ name, etag }).then(onClose)}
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

async function readService(name: string): Promise<Service | undefined> {
    return (await raw.getService({ name })).service;
}

function draftOf(service?: Service) {
    return { text: service ? indentJson(service.spec) : EXAMPLE, gatewayUrl: service?.gatewayUrl ?? address };
}

type ServiceChanges = Changes<Service | undefined, ReturnType<typeof draftOf>>;

const isExternal = (spec: string) => /\bexternal["']?\s*:/.test(spec);

/** A new name in the spec renames the service, unless another service has that name. */
function Deploy({ service }: { service?: Service }) {
    const { room } = useRoom();
    const owner = service ? roomOf(service) : room;
    const deploy = async ({ seen, draft, changed }: ServiceChanges) => {
        const source = !seen || changed.includes("text") ? { text: draft.text } : undefined;
        const gatewayUrl = isExternal(draft.text) ? draft.gatewayUrl : "";
        const saved = await (seen
            ? raw.updateService({ name: seen.name, etag: seen.etag, source, gatewayUrl })
            : raw.createService({ parent: `rooms/${owner}`, source, gatewayUrl }));
        setParams({ service: idOf(saved.service!) });
    };
    const command = ({ seen, draft: { text, gatewayUrl } }: ServiceChanges) =>
        deployCommand(owner, text, [
            !seen && "--if-absent",
            isExternal(text) && gatewayUrl !== "" && `--gateway-url=${gatewayUrl}`,
        ]);
    return (
        <Edit
            wide
            {...(service
                ? { label: "Edit spec…", icon: Pencil, read: () => readService(service.name) }
                : { label: "New service", icon: Plus, variant: "primary" })}
            submit="Deploy"
            scope={SCOPE}
            record={service}
            draftOf={draftOf}
            command={command}
            save={deploy}
        >
            {({ draft, bind }) => (
                <>
                    <TextArea
                        mono
                        required
                        rows={14}
                        label="Spec"
                        hint="YAML or JSON. A changed spec restarts its service."
                        {...bind("text")}
                    />
                    {isExternal(draft.text) && (
                        <TextField
                            mono
                            required
                            type="url"
                            label="Address of Conclave"
                            hint="The external service reaches the room there."
                            {...bind("gatewayUrl")}
                        />
                    )}
                </>
            )}
        </Edit>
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
