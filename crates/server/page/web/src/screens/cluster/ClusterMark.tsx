// The sidebar's mark while the cluster has a problem.

import { ClusterSeverity } from "conclave-client/api";

import { can } from "../../data";
import { Icon } from "../../ui";
import { SEVERITY_TONES, useStatus } from "./status";

export default function ClusterMark() {
    const verdict = useStatus(30_000, can("operator")).data?.verdict;
    if (!verdict || verdict.severity < ClusterSeverity.WARNING) return null;
    return <Icon tone={SEVERITY_TONES[verdict.severity]} label={verdict.summary} />;
}
