// The four steps to a working team. The card is shown until the last one is done.

import type { TeamAgent } from "conclave-client";
import { Circle } from "lucide-react";

import { Card, Code, Icon } from "../../ui";
import { mesh, startCommand } from "./commands";

export function FirstSteps({
    team,
    agents = [],
}: {
    team?: string;
    agents?: Pick<TeamAgent, "name" | "status" | "seen">[];
}) {
    const name = team ?? "shop";
    const started = agents.find(({ status, seen }) => status !== "offline" || seen);
    const agent = started ?? agents[0] ?? { name: "backend" };
    const steps = [
        { title: "Sign in with a key" },
        { title: "Create a team", code: startCommand(name, agent) },
        { title: "Start an agent in your editor", code: startCommand(name, agent) },
        {
            title: "Get the first message from an agent",
            code: mesh("send", [name, agent.name, "Say hello to the others"]),
        },
    ];
    const done = started ? 3 : team ? 2 : 1;
    return (
        <Card padded title="First steps" note={`${done} of ${steps.length} done`}>
            <ol className="teams-first">
                {steps.map(({ title, code }, index) => (
                    <li key={title}>
                        {index < done ? <Icon tone="good" label="Done" /> : <Icon icon={Circle} label="To do" />}
                        {index === done ? <strong>{title}</strong> : <span className="muted">{title}</span>}
                        {index === done && code && <Code code={code} />}
                    </li>
                ))}
            </ol>
        </Card>
    );
}
