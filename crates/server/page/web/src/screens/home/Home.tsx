// A project's start page: what needs attention, and what to type next.

import "./home.css";

import type { RoomSummary } from "conclave-client/api";
import { Bot, CircleCheck, Hash, Lock, MessageCircle } from "lucide-react";
import { useMemo, useState } from "react";

import { can, formatBytes, formatNumber, paths, project, shortName, toMs, usePreference } from "../../data";
import {
    Ago,
    Button,
    Card,
    Columns,
    Empty,
    ErrorNote,
    Icon,
    Link,
    Loaded,
    Loading,
    Page,
    Row,
    Stack,
    Stat,
} from "../../ui";
import { useHeldRows } from "../../ui/heldRows";
import { CreateRoom } from "../rooms/CreateRoom";
import { Unreachable } from "../rooms/Unreachable";
import { useRooms } from "../rooms/useRooms";
import { FirstSteps } from "./FirstSteps";
import { type Problem, useProblems } from "./problems";

const EVERY_MS = 5000;
/** A newcomer waits for the tick, and a small project is cheap to read. */
const NEW_PROJECT_MS = 2000;
const NEW_PROJECT_ROOMS = 5;
const SHOWN = 10;

export default function Home() {
    const [hidesSteps, setHidesSteps] = usePreference(`steps.${project}`, false);
    const rooms = useRooms({});
    const lacksRooms = rooms.hasMore || rooms.unreachable.length > 0;
    const isNew = rooms.data && !lacksRooms && rooms.rows.length <= NEW_PROJECT_ROOMS;
    const recent = useMemo(
        () =>
            rooms.rows
                .toSorted((a, b) => toMs(b.summary?.lastActivityTime) - toMs(a.summary?.lastActivityTime))
                .slice(0, SHOWN),
        [rooms.rows],
    );
    const { shown, handlers } = useHeldRows(recent, ({ name }) => name);
    const total = (of: (summary: RoomSummary) => bigint, format: (sum: bigint) => string = formatNumber) =>
        rooms.data ? format(rooms.rows.reduce((sum, { summary }) => sum + (summary ? of(summary) : 0n), 0n)) : "–";
    const unit = lacksRooms && "or more";
    return (
        <Page title="Home" live actions={<CreateRoom />}>
            <Unreachable shards={rooms.unreachable} />
            <div className="home-figures">
                <Stat label="Rooms" value={rooms.data ? formatNumber(rooms.rows.length) : "–"} unit={unit} />
                <Stat label="Participants present" value={total((room) => room.participantCount)} unit={unit} />
                <Stat label="Queues" value={total((room) => room.queueCount)} unit={unit} />
                <Stat label="Stored" value={total((room) => room.storedBytes, formatBytes)} unit={unit} />
            </div>
            <Columns widths="1fr 356px">
                <Stack>
                    {!(isNew && rooms.rows.length === 0 && !hidesSteps && can("admin")) && <Problems />}
                    {isNew && !hidesSteps && can("admin") && (
                        <FirstSteps rooms={rooms.rows} everyMs={NEW_PROJECT_MS} onHide={() => setHidesSteps(true)} />
                    )}
                </Stack>
                <Stack>
                    <Card
                        title={lacksRooms ? "Some of your rooms" : "Recently active"}
                        actions={<Link to={paths.project("rooms")}>All rooms</Link>}
                    >
                        <div {...handlers}>
                            {shown.map(({ name, summary, annotations }) => (
                                <Row
                                    key={name}
                                    to={paths["mesh" in annotations ? "team" : "room"](shortName(name))}
                                    end={summary && <Ago time={summary.lastActivityTime} />}
                                >
                                    <Icon icon={"mesh" in annotations ? Bot : Hash} />
                                    <span className="clip">{shortName(name)}</span>
                                </Row>
                            ))}
                        </div>
                        {shown.length === 0 && (
                            <Loaded read={rooms}>
                                {() => <div className="empty muted">Your rooms will appear here.</div>}
                            </Loaded>
                        )}
                    </Card>
                </Stack>
            </Columns>
        </Page>
    );
}

const keyOf = ({ rank, to, title, room, team }: Problem) => (room || team ? `${rank} ${to}` : title);

function Problems() {
    const { problems, isChecking, checkMore, error, seesQueues } = useProblems(EVERY_MS);
    const [limit, setLimit] = useState(SHOWN);
    const { shown, handlers } = useHeldRows(problems.slice(0, limit), keyOf);
    const footer =
        problems.length > limit ? (
            <Button onClick={() => setLimit(5 * limit)}>Show more</Button>
        ) : (
            checkMore && <Button onClick={checkMore}>Check more rooms</Button>
        );
    const calm = seesQueues ? (
        <Empty icon={CircleCheck} title={checkMore ? "No problem found so far" : "Nothing needs you"}>
            Dead letters, stuck queues, messages to you and tight quotas appear here.
        </Empty>
    ) : (
        <Empty icon={Lock} title="Queues were not checked">
            That needs the scopes rooms.list and queues.list.
        </Empty>
    );
    return (
        <Card
            title="Needs attention"
            note={problems.length > 1 && `${formatNumber(problems.length)}, worst first`}
            footer={footer}
        >
            <ol className="home-list" {...handlers}>
                {shown.map((problem) => (
                    <li key={keyOf(problem)}>
                        <Icon tone={problem.tone} icon={problem.team ? MessageCircle : undefined} />
                        <div className="grow">
                            <strong>{problem.title}</strong>
                            <div className="muted clip">{problem.detail}</div>
                        </div>
                        <Button to={problem.to}>{problem.action}</Button>
                    </li>
                ))}
            </ol>
            <ErrorNote error={error} />
            {shown.length === 0 && !error && (isChecking ? <Loading /> : calm)}
        </Card>
    );
}
