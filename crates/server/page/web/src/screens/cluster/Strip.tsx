// A host's replicas, as one mark for each shard. The roles differ in shape and lightness, not only in colour.

import { ClusterReplica_Role as Role, type ClusterStatus } from "conclave-client/api";
import { memo } from "react";

import { classes } from "../../ui";

/** Indexed by role. */
const ROLE_NAMES = ["No replica", "Leader", "Follower", "Being rebuilt", "Missing"];
const ROLES = [Role.LEADER, Role.FOLLOWER, Role.REBUILDING, Role.MISSING];
const WORST_FIRST = [Role.MISSING, Role.REBUILDING, Role.LEADER, Role.FOLLOWER];
/** With more shards, a mark shows the worst of several. */
const MAX_MARKS = 128;

export function RoleMark({ role, children }: { role: Role; children?: string }) {
    return (
        <span className="inline">
            <i
                className={`cluster-mark ${Role[role]?.toLowerCase()}`}
                {...(children && { role: "img", "aria-label": ROLE_NAMES[role] })}
            />
            {children ?? ROLE_NAMES[role]}
        </span>
    );
}

export function RoleLegend() {
    return (
        <span className="cluster-marks muted small wide-only">
            {ROLES.map((role) => (
                <RoleMark key={role} role={role} />
            ))}
        </span>
    );
}

export function Strip({ cluster, name }: { cluster: ClusterStatus; name: string }) {
    const index = cluster.hosts.findIndex((host) => host.name === name);
    return (
        <Marks
            digits={cluster.shards
                .map(({ replicas }) => replicas.find(({ host }) => host === index)?.role ?? 0)
                .join("")}
        />
    );
}

/** Takes one digit for each shard, so that an unchanged strip is not drawn again. */
const Marks = memo(function Marks({ digits }: { digits: string }) {
    const roles: Role[] = Array.from(digits, Number);
    const size = Math.ceil(roles.length / MAX_MARKS);
    const label = ROLES.map((role) => `${ROLE_NAMES[role]}: ${roles.filter((other) => other === role).length}`).join(
        ", ",
    );
    return (
        <span className={classes("cluster-strip", roles.length > 64 && "dense")} role="img" aria-label={label}>
            {Array.from({ length: roles.length / size }, (_, mark) => {
                const first = mark * size;
                const role =
                    WORST_FIRST.find((role) => roles.slice(first, first + size).includes(role)) ?? Role.UNSPECIFIED;
                const shards = size > 1 ? `Shards ${first} to ${first + size - 1}` : `Shard ${first}`;
                return (
                    <i
                        key={mark}
                        className={`cluster-mark ${Role[role].toLowerCase()}`}
                        title={`${shards}: ${ROLE_NAMES[role]}`}
                    />
                );
            })}
        </span>
    );
});
