// The first steps in a new project. Each is ticked when the project shows its result.

import type { Room } from "conclave-client/api";
import { Circle } from "lucide-react";

import { address, cli, quote, raw, useRead } from "../../data";
import { Button, Card, Code, Icon, Meter } from "../../ui";
import { sendCode, workCode } from "../queues/commands";

export function FirstSteps({ rooms, everyMs, onHide }: { rooms: Room[]; everyMs: number; onHide(): void }) {
    const parents = rooms.filter(({ summary }) => summary?.queueCount).map(({ name }) => name);
    const readQueues = async (signal: AbortSignal) =>
        (await Promise.all(parents.map((parent) => raw.listQueues({ parent }, { signal })))).flatMap(
            (page) => page.queues,
        );
    const queues = useRead(["first steps", parents], readQueues, { everyMs, keep: true }).data;
    if (!queues) return null;
    const used = queues.find(({ totals }) => totals?.sent);
    const [, room = "hello", , queue = "jobs"] = (used ?? rooms[0])?.name.split("/") ?? [];
    const steps = [
        {
            title: "Create a room",
            text: "A room holds the queues, state, documents and messages of one piece of work. The commands need a token or a key in CONCLAVE_TOKEN.",
            isDone: rooms.length > 0,
            code: `export CONCLAVE_ADDRESS=${quote(address)}\n${cli("rooms", "create", room)}`,
        },
        {
            title: "Send an item to a queue",
            text: "The item is stored until a worker has finished it.",
            isDone: Boolean(used),
            code: sendCode(room, queue),
        },
        {
            title: "Run a worker",
            text: "If it fails or crashes, the item is delivered again.",
            isDone: queues.some(({ totals }) => totals?.acked),
            code: workCode(room, queue),
        },
        {
            title: "Store some state",
            text: "Everyone in the room sees the change at once.",
            isDone: rooms.some(({ summary }) => summary?.entryCount),
            code: cli("room", "state", "put", room, "greeting", "--text", "hello"),
        },
    ];
    const next = steps.find(({ isDone }) => !isDone);
    const done = steps.filter(({ isDone }) => isDone).length;
    if (!next) return null;
    return (
        <Card
            title="First steps"
            note={`${done} of ${steps.length} done`}
            actions={
                <>
                    <Meter label="Progress" value={done / steps.length} width={80} />
                    <Button variant="quiet" small onClick={onHide}>
                        Hide
                    </Button>
                </>
            }
        >
            <ol className="home-list">
                {steps.map((step) => (
                    <li key={step.title}>
                        {step.isDone ? (
                            <Icon tone="good" label="Done" />
                        ) : (
                            <Icon tone={step === next ? "accent" : "neutral"} icon={Circle} label="To do" />
                        )}
                        {step === next ? (
                            <div className="grow section">
                                <div>
                                    <strong>{step.title}</strong>
                                    <div className="muted">{step.text}</div>
                                </div>
                                <Code code={step.code} />
                            </div>
                        ) : (
                            <span className={step.isDone ? "muted" : undefined}>{step.title}</span>
                        )}
                    </li>
                ))}
            </ol>
        </Card>
    );
}
