// Agents, people and linked teams, with a line between those that exchanged messages.

import type { TeamMessage } from "conclave-client";
import { Link2 } from "lucide-react";
import { useLayoutEffect, useMemo, useRef, useState } from "react";

import { plural } from "../../data";
import { Icon, classes } from "../../ui";
import { AgentCard } from "./AgentCard";
import { type Box, CARDS, CHIPS, assignCells, boxOf, connect } from "./layout";
import { Face, plainName } from "./marks";
import { useTeam } from "./openTeam";

export const HOUR_MS = 3_600_000;
const MAX_CARDS = 8;
const MAX_LINES = 60;
/** Time for which a message lights up its line. */
const LIT_MS = 20_000;

interface Line {
    ends: [string, string];
    count: number;
    last?: TeamMessage;
}

export function Graph() {
    const { view, state, agents, people, unread, now, isPerson } = useTeam();
    const canvas = useRef<HTMLDivElement>(null);
    const [width, setWidth] = useState(800);
    useLayoutEffect(() => {
        setWidth(canvas.current!.clientWidth);
        const observer = new ResizeObserver(([entry]) => setWidth(entry!.contentRect.width));
        observer.observe(canvas.current!);
        return () => observer.disconnect();
    }, []);
    const grid = agents.length > MAX_CARDS ? CHIPS : CARDS;
    const cells = useMemo(() => new Map<string, number>(), [grid]);
    const lead = agents.find(({ name, role }) => /commander/i.test(name + role)) ?? agents[0]!;
    assignCells(
        cells,
        [...new Set([lead, ...agents])].map(({ name }) => name),
        grid,
    );

    const lines = linesOf(state.messages, now);
    const isConnected = (name: string) => lines.some(({ ends }) => ends.includes(name));
    const first = isPerson ? view.you! : people[0]!;
    const others = [
        first,
        ...people.filter((name) => name !== first && isConnected(name)),
        ...state.links.map((team) => `${team}/`),
    ];
    const boxes = new Map(Array.from(cells, ([name, cell]) => [name, boxOf(cell, grid, width)]));
    others.forEach((name, index) => {
        const box = boxOf(index && Math.max(...cells.values()) + index, grid, width);
        boxes.set(name, {
            ...box,
            width: Math.min(box.width, 88 + 7.5 * name.length),
            height: Math.min(box.height, 42),
        });
    });
    const loners = grid === CARDS ? agents.filter((agent) => agent !== lead && !isConnected(agent.name)) : [];
    for (const { name } of loners) lines.push({ ends: [lead.name, name], count: 0 });

    const obstacles = [...boxes.values()];
    const height = Math.max(...obstacles.map(({ y }) => y)) + grid.height / 2 + 25;
    const drawn = lines.filter(({ ends }) => ends.every((end) => boxes.has(end))).slice(0, MAX_LINES);
    const newest = Math.max(...drawn.map(({ last }) => last?.id ?? 0));
    const shapes = drawn.map(({ ends, count, last }) => {
        const { path, label } = connect(boxes.get(ends[0])!, boxes.get(ends[1])!, obstacles);
        if (label && count) obstacles.push({ ...label, width: 30, height: 20 });
        const asks = ends.includes(first) && unread.some(({ from }) => from !== first && ends.includes(from));
        const isLit = last?.id === newest && now - Date.parse(last.time) < LIT_MS;
        return {
            key: ends.map(plainName).join(" and "),
            id: ends.join(),
            path,
            label,
            count,
            look: asks ? "asks" : isLit ? "lit" : count ? "" : "silent",
        };
    });
    return (
        <div ref={canvas} className="teams-graph" style={{ height }} role="group" aria-label="Graph">
            <svg aria-hidden>
                {shapes.map(({ id, path, look }) => (
                    <path key={id} d={path} className={look} />
                ))}
            </svg>
            {shapes.map(
                ({ id, key, label, count, look }) =>
                    label &&
                    count > 0 && (
                        <span
                            key={id}
                            className={classes("teams-count", look)}
                            style={{ left: label.x, top: label.y }}
                            role="img"
                            title={`${key}: ${plural(count, "message")}`}
                        >
                            {count}
                        </span>
                    ),
            )}
            {others.map((name) => (
                <div key={name} className="teams-person" style={styleOf(boxes.get(name)!)}>
                    {name.endsWith("/") ? <Icon icon={Link2} label="Linked team" /> : <Face member={name} />}
                    <strong className="clip">{plainName(name).replace("/", "")}</strong>
                    {name === view.you && <span className="muted">you</span>}
                </div>
            ))}
            {agents.map((agent) => (
                <AgentCard
                    key={agent.name}
                    agent={agent}
                    size={grid === CHIPS ? "chip" : "node"}
                    style={styleOf(boxes.get(agent.name)!)}
                />
            ))}
        </div>
    );
}

function styleOf({ x, y, width, height }: Box) {
    return { left: Math.round(x - width / 2), top: y - height / 2, width, height };
}

/** Counts the last hour's messages between each pair, the busiest first. All agents of a linked team are `TEAM/`. */
function linesOf(messages: readonly TeamMessage[], now: number): Line[] {
    const lines = new Map<string, Line>();
    const since = new Date(now - HOUR_MS).toISOString();
    for (const last of messages) {
        if (last.kind !== "message" || last.time < since || last.to[0] === "*" || last.to[0] === last.from) continue;
        const ends = [last.from, last.to[0]].map((end) => end.replace(/\/.*/, "/")).sort() as Line["ends"];
        lines.set(ends.join(), { ends, last, count: (lines.get(ends.join())?.count ?? 0) + 1 });
    }
    return [...lines.values()].sort((a, b) => b.count - a.count);
}
