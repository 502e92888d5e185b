// Stand-ins for data that is empty, late or refused.

import { CircleAlert, Inbox, Lock, type LucideIcon } from "lucide-react";
import type { ReactNode } from "react";

import { type Read, absentService, isOutage } from "../data";
import { Button } from "./Button";
import { Icon } from "./Marks";
import { describeError } from "./Toast";
import { Code } from "./Value";

interface EmptyProps {
    icon?: LucideIcon;
    title: string;
    /** Code that fills the screen: one text, or one for each language. */
    code?: string | Record<string, string>;
    actions?: ReactNode;
    children?: ReactNode;
}

export function Empty({ icon: Shape = Inbox, title, code, actions, children }: EmptyProps) {
    return (
        <div className="empty">
            <span className="empty-icon">
                <Shape />
            </span>
            <strong>{title}</strong>
            {children && <div className="muted">{children}</div>}
            {code && <Code code={code} />}
            {actions && <div className="inline wrap">{actions}</div>}
        </div>
    );
}

export function Loading() {
    return (
        <div className="empty muted" aria-busy>
            Loading…
        </div>
    );
}

/** An error within a form or a card. Shows nothing without one. */
export function ErrorNote({ error }: { error: unknown }) {
    return error ? (
        <div className="note tone-bad" role="alert">
            <Icon tone="bad" />
            {describeError(error)}
        </div>
    ) : null;
}

/** An error in place of a card's content. */
export function Failure({ error, retry }: { error: unknown; retry?: () => unknown }) {
    if ((error as { code?: string }).code === "PERMISSION_DENIED")
        return (
            <Empty icon={Lock} title="Your credential does not allow this">
                {describeError(error)}
            </Empty>
        );
    const service = absentService(error);
    if (service)
        return (
            <Empty icon={CircleAlert} title={service.title}>
                {service.remedy} This screen keeps trying.
            </Empty>
        );
    return (
        <Empty
            icon={CircleAlert}
            title={isOutage(error) ? "The cluster does not answer" : "This could not be loaded"}
            actions={retry && <Button onClick={() => retry()}>Try again</Button>}
        >
            {describeError(error)}
        </Empty>
    );
}

/** Shows the data of a read, or why there is none. During an outage the data stays, and `Page` shows its age. */
export function Loaded<T>({ read, children }: { read: Read<T>; children: (data: T) => ReactNode }) {
    if (read.error && (read.data === undefined || (read.error as { code?: string }).code === "NOT_FOUND"))
        return <Failure error={read.error} retry={read.refetch} />;
    if (read.data === undefined) return <Loading />;
    return (
        <>
            {!isOutage(read.error) && <ErrorNote error={read.error} />}
            {children(read.data)}
        </>
    );
}
