// The tasks for which a task waits.

import type { TeamTask } from "conclave-client";
import { Hourglass } from "lucide-react";
import { type ReactNode, useState } from "react";

import { plural, setParams } from "../../data";
import { Badge, Button, Icon, Section, TextField } from "../../ui";
import { STATES, numberOf } from "./marks";
import { useTeam } from "./openTeam";

const textOf = (ids: string[]) => ids.map((id) => numberOf({ id })).join(", ");

export function Waiting({ task: { blocked_by: ids = [], blocked_by_failed: failed } }: { task: TeamTask }): ReactNode {
    return (
        <Badge tone={failed ? "bad" : "neutral"} icon={Hourglass} title={`Waits for ${textOf(ids)}`}>
            {failed ? "Stuck" : ids.length === 1 ? `After ${textOf(ids)}` : plural(ids.length, "task")}
        </Badge>
    );
}

export function Awaited({ task }: { task: TeamTask }): ReactNode {
    const { tasks } = useTeam().state;
    const line = (id: string) => {
        const other = tasks.find((other) => other.id === id);
        return (
            <div key={id} className="inline">
                {other && <Icon tone={STATES[other.state].tone} icon={STATES[other.state].icon} />}
                <Button variant="link" disabled={!other} onClick={() => setParams({ task: id })}>
                    {numberOf({ id })}
                </Button>
                <span className="clip grow">{other?.title}</span>
                <span className="muted small">{other && STATES[other.state].label}</span>
            </div>
        );
    };
    const followers = tasks.filter(({ blocked_by }) => blocked_by?.includes(task.id)).map(({ id }) => id);
    return (
        <>
            {task.waits_for?.[0] && (
                <Section title="Waits for">
                    {task.waits_for.map(line)}
                    {task.blocked_by_failed && (
                        <div className="note tone-bad">
                            <Icon tone="bad" />
                            No agent can claim this task. Reopen {textOf(task.blocked_by_failed)}, or edit what it waits
                            for.
                        </div>
                    )}
                </Section>
            )}
            {followers.length > 0 && <Section title="Holds up">{followers.map(line)}</Section>}
        </>
    );
}

/** Takes the numbers as the board shows them. */
export function WaitsForField({
    value = [],
    onChange,
}: {
    value?: string[];
    onChange(ids: string[]): void;
}): ReactNode {
    const idsOf = (text: string) => Array.from(text.matchAll(/\d+/g), ([number]) => `t${number}`);
    const [typed, setTyped] = useState("");
    return (
        <TextField
            label="Waits for"
            placeholder="#3, #4"
            pattern="[#t\d, ]*"
            hint="The numbers of tasks that must be done before an agent can claim this one."
            value={String(idsOf(typed)) === String(value) ? typed : textOf(value)}
            onChange={(text) => {
                setTyped(text);
                onChange(idsOf(text));
            }}
        />
    );
}
