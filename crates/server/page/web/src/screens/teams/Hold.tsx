// The hold on messages, which stops agents that only answer each other.

import { CirclePause, Pencil, Play } from "lucide-react";
import type { ReactNode } from "react";

import { plural, useRead } from "../../data";
import { Action, Ago, Banner, Card, Edit, Loaded, TextField } from "../../ui";
import { mesh } from "./commands";
import { useTeam } from "./openTeam";

const MAX_LIMIT = 1_000_000;

export function Held(): ReactNode {
    const { api, name, state, isPerson, canWrite } = useTeam();
    if (!state.held) return null;
    const deliver = isPerson && canWrite && (
        <Action
            direct
            label="Deliver them"
            icon={Play}
            command={mesh("hold", [name], { allow: true })}
            run={() => api.endHold()}
        />
    );
    return (
        <Banner tone="warn" icon={CirclePause} title="Messages for agents are held." actions={deliver}>
            The agents kept answering each other without progress, and were stopped <Ago time={state.held.since} />. A
            person’s message ends the hold too.
        </Banner>
    );
}

export function HoldLimit(): ReactNode {
    const { api, name, view, isOwner } = useTeam();
    // The count of replies changes all the time, and is no setting.
    const readLimit = () => api.hold().then(({ limit, etag }) => ({ limit, etag }));
    const read = useRead(["team-hold", name, view.revisionOf("hold")], readLimit, { keep: true, everyMs: 10_000 });
    const edit = isOwner && read.data && (
        <Edit
            small
            label="Edit limit"
            icon={Pencil}
            record={read.data}
            read={readLimit}
            draftOf={({ limit }) => ({ limit: String(limit) })}
            command={({ draft }) => mesh("hold", [name], { limit: draft.limit })}
            save={({ seen, draft }) => api.setHoldLimit(Number(draft.limit), { ifEtag: seen.etag })}
        >
            {({ bind }) => (
                <TextField
                    required
                    type="number"
                    min={0}
                    max={MAX_LIMIT}
                    label="Replies"
                    hint="0 never holds. Saving also ends a hold."
                    {...bind("limit")}
                />
            )}
        </Edit>
    );
    return (
        <Card padded title="Hold on messages" actions={edit}>
            <Loaded read={read}>
                {({ limit }) =>
                    limit === 0
                        ? "Agents may answer each other without end."
                        : `Messages for agents are held after ${plural(limit, "reply", "replies")} among them, without a person’s message or progress on a task.`
                }
            </Loaded>
        </Card>
    );
}
