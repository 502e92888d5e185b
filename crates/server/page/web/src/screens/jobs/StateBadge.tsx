// The state of a job or a stream.

import { Badge, type Tone } from "../../ui";

const TONES: Record<string, Tone> = {
    open: "accent",
    running: "accent",
    parked: "violet",
    complete: "good",
    failed: "bad",
};

export function StateBadge({ state }: { state: string }) {
    const word = state.toLowerCase();
    return (
        <Badge dot tone={TONES[word]}>
            {word}
        </Badge>
    );
}
