// Names the quotas that have refused calls today. Only the audit log knows of those for connections and requests.

import type { AuditEvent } from "conclave-client/api";
import type { ReactNode } from "react";

import { paths, plural, shortName, toMs, useCall } from "../../data";
import { Ago, Banner, Button } from "../../ui";
import { projectName } from "./grants";

export interface Refusal {
    /** The start of the events' detail. */
    text: string;
    title: string;
    count: bigint;
    lastMs: number;
}

const DAY_MS = 86_400_000;
const MAX_SHOWN = 3;
const DETAIL = /^the quota (\w+) = (\d+) of (.+) is reached/;
/** The quotas whose present use the screen cannot show. */
const UNITS: Record<string, [one: string, many: string]> = {
    connections: ["connection", "connections"],
    requests_per_second: ["request per second", "requests per second"],
    containers: ["container", "containers"],
    model_tokens_per_day: ["model token per day", "model tokens per day"],
    model_tokens_per_month: ["model token per month", "model tokens per month"],
};

/** Returns the latest first. */
export function useRefusals(): Refusal[] {
    const request = { parent: projectName(), kind: "refusal", search: ["the quota "], pageSize: 1000 };
    const { events = [] } = useCall("listAuditEvents", request, { everyMs: 10_000 }).data ?? {};
    const midnight = Date.now() - (Date.now() % DAY_MS);
    const today = events.filter(({ time }) => toMs(time) >= midnight);
    const details = new Set(today.map(({ detail }) => detail));
    return [...details].flatMap((detail) => refusalOf(today.filter((event) => event.detail === detail)));
}

export function Reached({ refusals }: { refusals: Refusal[] }): ReactNode {
    return refusals.slice(0, MAX_SHOWN).map(({ text, title, count, lastMs }) => (
        <Banner
            key={text}
            tone="warn"
            title={title}
            actions={
                <Button variant="link" to={paths.project("audit", { kind: "refusal", q: text })}>
                    Review refused calls
                </Button>
            }
        >
            It has refused {plural(count, "call")} today, last <Ago time={lastMs} />.
        </Banner>
    ));
}

function refusalOf(events: AuditEvent[]): Refusal[] {
    const [text = "", field = "", limit = "0", subject = ""] = DETAIL.exec(events[0]!.detail) ?? [];
    const units = UNITS[field];
    if (!units) return [];
    const owner = subject === "the project" ? "The project" : `“${shortName(subject)}”`;
    const title = `${owner} reached its quota of ${plural(BigInt(limit), ...units)}.`;
    return [{ text, title, count: events.reduce((sum, { count }) => sum + count, 0n), lastMs: toMs(events[0]!.time) }];
}
