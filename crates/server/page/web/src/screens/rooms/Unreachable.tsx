// Says that a screen lacks the rooms of shards that are down.

import { plural } from "../../data";
import { Banner } from "../../ui";

export function Unreachable({ shards = [] }: { shards?: string[] }) {
    if (shards.length === 0) return null;
    return (
        <Banner tone="warn" title={`The rooms of ${plural(shards.length, "shard")} are missing here.`}>
            No replica leads {shards.join(", ")}. An operator sees why under Cluster, or with{" "}
            <code>conclave status</code>.
        </Banner>
    );
}
