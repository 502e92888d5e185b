// Draining, resuming and removing a host.

import type { ClusterHost } from "conclave-client/api";
import { LogOut, Trash2, Undo2 } from "lucide-react";

import { curl, plural, raw } from "../../data";
import { Action } from "../../ui";

export function HostActions({ host }: { host: ClusterHost }) {
    const { name, displayName } = host;
    if (!host.draining) return <DrainHost host={host} label="Drain…" />;
    return (
        <>
            <Action
                label="Undo drain…"
                icon={Undo2}
                scope="operator"
                done={`${displayName} takes replicas again`}
                command={curl("POST", `/v1/${name}:resume`)}
                run={() => raw.resumeHost({ name })}
            >
                <p>{displayName} gets its share of the replicas again.</p>
            </Action>
            {host.replicas === 0 && <RemoveHost host={host} label="Remove…" />}
        </>
    );
}

/** Offers the next of the two steps that remove a host. */
export function RemoveHost({ host, label }: { host: ClusterHost; label: string }) {
    const { name, displayName } = host;
    if (!host.draining) return <DrainHost host={host} label={label} />;
    return (
        <Action
            label={label}
            submit="Remove"
            icon={Trash2}
            scope="operator"
            done={`${displayName} was removed`}
            command={curl("POST", `/v1/${name}:remove`)}
            run={() => raw.removeHost({ name })}
            loses={`${displayName} loses its place in the cluster. It holds no replicas, so no data is lost. Afterwards, stop its service and take it out of gateway.hosts.`}
        />
    );
}

function DrainHost({ host: { name, displayName, replicas }, label }: { host: ClusterHost; label: string }) {
    return (
        <Action
            label={label}
            title={`Drain ${displayName}`}
            submit="Drain"
            icon={LogOut}
            scope="operator"
            done={`${displayName} is draining`}
            command={curl("POST", `/v1/${name}:drain`)}
            run={() => raw.drainHost({ name })}
        >
            <p>
                The other hosts take over its {plural(replicas, "replica")}, while all rooms stay in service. You can
                undo this at any time, or remove the host once it is empty.
            </p>
            <p className="muted">A restart needs no drain.</p>
        </Action>
    );
}
