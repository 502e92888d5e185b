// One agent, in the graph or in the tab Agents.

import type { TeamAgent } from "conclave-client";
import type { CSSProperties } from "react";

import { formatAgo, setParams } from "../../data";
import { CopyButton, Icon, classes } from "../../ui";
import { startCommand } from "./commands";
import { Face, STATUSES, Status, numberOf } from "./marks";
import { useTeam } from "./openTeam";

export const openAgent = ({ name }: TeamAgent) => setParams({ agent: name, task: undefined });

export function doingOf({ task, doing, role }: TeamAgent): string {
    return task ? `${numberOf(task)} ${task.report ?? task.title}` : (doing ?? role);
}

export function AgentCard({
    agent,
    size,
    style,
}: {
    agent: TeamAgent;
    size: "chip" | "node" | "full";
    style?: CSSProperties;
}) {
    const { name: team, view, unread, now, isPerson } = useTeam();
    const { name, status, seen, client, guest, task } = agent;
    const isOffline = status === "offline";
    const question = unread.findLast(({ from }) => from === name);
    const absence = seen
        ? `${guest ? "Guest · seen" : "Seen"} ${formatAgo(seen, now)}`
        : `${guest ? "Guest · not" : "Not"} started yet`;
    const presence = [client, status === "waiting" && !task ? "no task" : formatAgo(seen, now)]
        .filter(Boolean)
        .join(" · ");
    return (
        <div
            className={classes("teams-agent", `teams-${size}`, isOffline && "offline", question && "asks")}
            style={style}
            role="group"
            aria-label={name}
        >
            <div className="inline">
                {size !== "chip" && <Face member={name} isOffline={isOffline} />}
                <button type="button" className="teams-opener clip grow" onClick={() => openAgent(agent)}>
                    {name}
                </button>
                {size === "chip" ? (
                    <Icon {...(question ? { tone: "warn", label: "Wrote to you" } : STATUSES[status])} />
                ) : (
                    <Status status={status} />
                )}
            </div>
            {size === "full" && <div className="teams-title muted">{agent.role}</div>}
            {size !== "chip" && (
                <div className="teams-lines small">
                    {question ? (
                        <div className="clip toned tone-warn">Wrote to you {formatAgo(question.time, now)}</div>
                    ) : (
                        <div className={classes("clip", isOffline && "muted")}>
                            {isOffline ? absence : doingOf(agent)}
                        </div>
                    )}
                    {!isOffline && <div className="clip muted">{presence}</div>}
                    {isOffline && (isPerson || view.you === name) && (
                        <CopyButton variant="link" small text={startCommand(team, agent)}>
                            Copy command to start
                        </CopyButton>
                    )}
                </div>
            )}
        </div>
    );
}
