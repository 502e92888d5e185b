// Agents, tasks and chat on one screen, for members and for spectators.

import type { ReactNode } from "react";

import { useParam } from "../../data";
import { Split } from "../../ui";
import { AgentPanel } from "./AgentPanel";
import { AgentsOverview } from "./Agents";
import { Board } from "./Board";
import { Chat } from "./Chat";
import { useTeam } from "./openTeam";
import { TaskPanel } from "./TaskActions";
import "./agents.css";
import "./chat.css";
import "./teams.css";

export function Overview() {
    return (
        <WithDetails side={<Chat />}>
            <AgentsOverview />
            <Board />
        </WithDetails>
    );
}

/** Shows the selected task or agent beside its children. `side` stays mounted meanwhile, and so keeps its draft. */
export function WithDetails({ side, children }: { side?: ReactNode; children: ReactNode }) {
    const { state, agents } = useTeam();
    const [taskId] = useParam("task");
    const [agentName] = useParam("agent");
    const task = state.tasks.find(({ id }) => id === taskId);
    const agent = agents.find(({ name }) => name === agentName);
    const panel = task ? <TaskPanel key={taskId} task={task} /> : agent && <AgentPanel key={agentName} agent={agent} />;
    return (
        <Split
            side={
                side ? (
                    <div className="teams-side">
                        <div inert={Boolean(panel)}>{side}</div>
                        {panel}
                    </div>
                ) : (
                    panel
                )
            }
        >
            {children}
        </Split>
    );
}
