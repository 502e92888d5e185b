// A turn is a prompt and its answer. The room's state lists the turns, and a stream holds each answer.

export interface Turn {
    job: string;
    prompt: string;
}

/** Keys sort as text, so the item's number gets a fixed length. */
export const turnKey = (job: string): string => `turns/${job.replace("prompts-", "").padStart(12, "0")}`;
export const answerPath = (job: string): string => `answers/${job}`;
