import { useSyncExternalStore } from "react";

import { absentService, onReadChange, queries } from "../data";
import { Banner } from "../ui";

/** Says which service is away, while the screen still shows its earlier answers. `Failure` does so without any. */
export function AbsentService() {
    const service = useSyncExternalStore(onReadChange, firstAbsent);
    return (
        service && (
            <Banner tone="warn" title={`${service.title}.`}>
                {service.remedy} This screen keeps trying.
            </Banner>
        )
    );
}

function firstAbsent() {
    const reads = queries.getQueryCache().findAll({ type: "active" });
    return reads.map(({ state }) => state.data !== undefined && absentService(state.error)).find(Boolean);
}
