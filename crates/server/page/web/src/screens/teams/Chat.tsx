// The team's messages, with the moves of its tasks between them. Showing a message marks nothing as read.

import type { TeamMessage } from "conclave-client";
import { Check, Clock, CornerDownRight, ListTree, Megaphone, MessageSquare, Reply } from "lucide-react";
import { useEffect, useMemo, useState } from "react";

import { formatDate, formatDateTime, formatMinute, paths, plural, preview, useParam } from "../../data";
import { Action, Badge, Button, Card, Empty, Icon, List, Segmented, classes, releaseRows } from "../../ui";
import { mesh, meshRequest } from "./commands";
import { Composer } from "./Composer";
import { Face, STATES, plainName } from "./marks";
import { useTeam } from "./openTeam";
import type { Step } from "./steps";

const FOLDED_LENGTH = 700;

interface Post {
    revision: number;
    message: TeamMessage;
    parent?: TeamMessage;
    replies: Post[];
    isInThread?: boolean;
}

export function Chat() {
    const {
        name,
        view,
        state: { messages },
        steps,
        at = Infinity,
        unread,
        olderMessages,
        canWrite,
    } = useTeam();
    const [shown, setShown] = useParam("chat", "all");
    const [thread, setThread] = useParam("thread");
    const [replyTo, setReplyTo] = useState<TeamMessage>();
    // In one column, the chat is the last card.
    useEffect(() => {
        if (shown === "you") document.querySelector(".teams-chat")?.scrollIntoView({ block: "nearest" });
    }, [shown]);
    const rows = useMemo<(Post | Step)[]>(() => {
        const posts = postsOf(messages, view.you);
        if (shown === "you") return posts.filter(({ message }) => message.to[0] === view.you);
        const moves = steps.filter(({ state, revision }) => state && revision <= at);
        const merged = [...posts, ...moves].sort((a, b) => a.revision - b.revision);
        return merged.flatMap<Post | Step>((row) =>
            "replies" in row && String(row.revision) === thread ? [row, ...row.replies] : row,
        );
    }, [messages, steps, shown, thread, at]);
    const options = [
        { id: "all", label: "All" },
        { id: "you", label: unread.length > 0 ? `To you · ${unread.length}` : "To you" },
    ];
    const empty =
        shown === "you" ? (
            "No messages to you."
        ) : (
            <Empty
                icon={MessageSquare}
                title="No messages yet"
                code={canWrite ? mesh("send", [name, "*", "Hello"]) : undefined}
            />
        );
    const toggle = ({ revision }: Post) => {
        setThread(thread === String(revision) ? "" : String(revision));
        releaseRows();
    };
    return (
        <Card
            fill
            className="teams-chat"
            title="Chat"
            actions={view.you && <Segmented label="Messages" options={options} value={shown} onChange={setShown} />}
            footer={view.you && <Composer replyTo={replyTo} onEndReply={() => setReplyTo(undefined)} />}
        >
            <List
                key={shown}
                follow
                label="Messages"
                read={olderMessages}
                rows={rows}
                keyOf={({ revision }) => String(revision)}
                rowHeight={60}
                empty={empty}
            >
                {(row) =>
                    "message" in row ? (
                        <Message
                            post={row}
                            isOpen={thread === String(row.revision)}
                            onToggle={() => toggle(row)}
                            onReply={() => setReplyTo(row.message)}
                        />
                    ) : (
                        <div className="teams-move muted small">
                            <Icon tone={STATES[row.state!].tone} icon={STATES[row.state!].icon} />
                            <span className="clip">
                                {plainName(row.who)} {row.text}
                            </span>
                        </div>
                    )
                }
            </List>
        </Card>
    );
}

/** Folds the replies between agents under their first message. A reply from or to a person is never hidden. */
function postsOf(messages: readonly TeamMessage[], you?: string): Post[] {
    const known = new Map<number | undefined, { message: TeamMessage; root: Post }>();
    const posts: Post[] = [];
    for (const message of messages) {
        const {
            id,
            kind,
            from,
            to: [to],
        } = message;
        // The moves of tasks stand for the gateway's own messages.
        if (kind === "notice" || (kind === "task" && to !== you)) continue;
        const earlier = known.get(message.reply_to);
        const root = [from, to].some((name) => name.startsWith("@") || name === you) ? undefined : earlier?.root;
        const post = {
            revision: id,
            message,
            replies: [],
            ...(root ? { isInThread: true } : { parent: earlier?.message }),
        };
        (root?.replies ?? posts).push(post);
        known.set(id, { message, root: root ?? post });
    }
    return posts;
}

function Message({
    post,
    isOpen,
    onToggle,
    onReply,
}: {
    post: Post;
    isOpen: boolean;
    onToggle(): void;
    onReply(): void;
}) {
    const { name, view, state, agents, unread, settle, now, isPerson, canWrite } = useTeam();
    const {
        id,
        from,
        to: [to],
        text,
        time,
        kind,
    } = post.message;
    const [isWhole, setWhole] = useState(text.length <= FOLDED_LENGTH);
    const asks = unread.some((message) => message.id === id);
    const isHeld = id > (state.held?.after ?? Infinity) && !to.startsWith("@") && !to.includes("/");
    const lateReader = isPerson && id > state.readUpTo(to) && agents.find((agent) => agent.name === to);
    return (
        <div className={classes("teams-message", asks && "asks", post.isInThread && "threaded")}>
            <Face member={from} />
            <div className="teams-byline">
                <strong className="clip">{plainName(from)}</strong>
                <span className="muted clip">
                    {kind === "task" && "gave a task "}to {to === view.you ? "you" : to !== "*" && plainName(to)}
                </span>
                {to === "*" && (
                    <Badge tone="accent" icon={Megaphone}>
                        everyone
                    </Badge>
                )}
                <span className="grow" />
                {canWrite && !asks && (
                    <Button
                        small
                        variant="quiet"
                        icon={Reply}
                        label={`Reply to ${plainName(from)}`}
                        onClick={onReply}
                    />
                )}
                <time className="muted small" title={formatDateTime(time)}>
                    {formatDate(time) === formatDate(now) ? formatMinute(time) : formatDate(time)}
                </time>
            </div>
            {post.parent && <div className="teams-quote clip muted small">{preview(post.parent.text)}</div>}
            <div className="teams-text">{isWhole ? text : `${text.slice(0, FOLDED_LENGTH)}…`}</div>
            {!isWhole && (
                <Button small variant="link" onClick={() => setWhole(true)}>
                    Show all
                </Button>
            )}
            {(isHeld || lateReader) && (
                <div className="teams-late inline muted small">
                    <Clock />
                    {isHeld ? "Held, and not delivered" : lateReader && `Not read yet: ${to} is ${lateReader.status}`}
                </div>
            )}
            {post.replies.length > 0 && (
                <Button small variant="link" icon={CornerDownRight} aria-expanded={isOpen} onClick={onToggle}>
                    {plural(post.replies.length, "reply", "replies")}
                </Button>
            )}
            {asks && canWrite && (
                <div className="teams-answers inline wrap">
                    <Button icon={Reply} onClick={onReply}>
                        Reply
                    </Button>
                    {!from.startsWith("@") && (
                        <Button icon={ListTree} to={paths.team(name, "replay", { who: from })}>
                            Show its last steps
                        </Button>
                    )}
                    <Action
                        direct
                        iconOnly
                        small
                        variant="quiet"
                        icon={Check}
                        label="Mark as read up to here"
                        command={meshRequest("PUT", [name, "inbox"], { after: id })}
                        run={() => settle((other) => other <= id)}
                    />
                </div>
            )}
        </div>
    );
}
