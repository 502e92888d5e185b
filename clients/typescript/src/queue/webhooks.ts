// Hands a worker the body of a webhook that was too large for an item, and became a file.

import type { Delivery } from "../generated/api.js";
import { decode } from "../values.js";
import type { Place } from "./source.js";

/** Any sender can set a header, so only the paths that gateways make up are read and deleted. */
const PATH = /^\.webhooks\/[0-9a-f-]{36}$/;

export interface WebhookFile {
    path: string;
    contentType: string;
}

/** Returns nothing also for an item that a handler has sent on with the headers of a webhook. */
export function webhookFile({ headers }: Delivery, value: unknown): WebhookFile | undefined {
    const path = headers["webhook-file"];
    if (path === undefined || !PATH.test(path)) return undefined;
    const reference = value as { file?: unknown; content_type?: unknown } | null;
    return reference?.file === path ? { path, contentType: String(reference.content_type) } : undefined;
}

export async function readWebhook(place: Place, { path, contentType }: WebhookFile): Promise<unknown> {
    return decode(await place.room().files.read(path), contentType);
}
