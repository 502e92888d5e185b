// One entry of an item's deliveries, or of a job's steps. Its list has the class `queues-history`.

import type { ReactNode } from "react";

import { type Time, formatDateTime } from "../../data";
import { Badge, type Tone } from "../../ui";
import { formatMoment } from "./Causes";

interface Props {
    mark: number | string;
    tone?: Tone;
    title: string;
    note?: ReactNode;
    time?: Time;
    children?: ReactNode;
}

export function HistoryEntry({ mark, tone, title, note, time, children }: Props): ReactNode {
    return (
        <li>
            <Badge tone={tone}>{mark}</Badge>
            <div className="grow">
                <div className="queues-history-title">
                    <span className="grow">{title}</span>
                    {time && (
                        <time className="muted small" title={formatDateTime(time)}>
                            {formatMoment(time)}
                        </time>
                    )}
                </div>
                <div className="muted small">{note}</div>
                {children}
            </div>
        </li>
    );
}
