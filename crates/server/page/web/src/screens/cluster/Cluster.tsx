// The operator's screen: is the data safe, and may I stop this host?

import "./cluster.css";

import { toJsonString } from "@bufbuild/protobuf";
import { type ClusterStatus, ClusterStatusSchema } from "conclave-client/api";
import { Download } from "lucide-react";

import { download, paths } from "../../data";
import { Button, Loaded, Page, type Tab, Tabs } from "../../ui";
import { AddHost } from "./Guide";
import { Hosts } from "./Hosts";
import { Events, Gateways, Groups, Moves, Shards, groupsOf } from "./Lists";
import { Overview } from "./Overview";
import { useLiveStatus } from "./status";

const VIEWS = new Map(
    Object.entries({ hosts: Hosts, shards: Shards, groups: Groups, moves: Moves, gateways: Gateways, events: Events }),
);

export default function Cluster({ tab = "" }: { tab?: string }) {
    const read = useLiveStatus();
    const cluster = read.data;
    const View = VIEWS.get(tab) ?? Overview;
    const tabs: Tab[] = [
        { id: "", label: "Overview" },
        { id: "hosts", label: "Hosts", count: cluster?.hosts.length },
        { id: "shards", label: "Shards", count: cluster?.shards.length },
        { id: "groups", label: "Groups", count: cluster && groupsOf(cluster).length },
        { id: "moves", label: "Moves", count: cluster?.moves.length || undefined, tone: "warn" },
        { id: "gateways", label: "Gateways", count: cluster?.gateways.length },
        { id: "events", label: "Events" },
    ];
    const actions = cluster && (
        <>
            <span className="muted wide-only">{describeVersions(cluster)}</span>
            <Button
                icon={Download}
                onClick={() =>
                    download(
                        "cluster.json",
                        toJsonString(ClusterStatusSchema, cluster, { prettySpaces: 2, useProtoFieldName: true }),
                    )
                }
            >
                Download report
            </Button>
            <AddHost cluster={cluster} />
        </>
    );
    return (
        <Page
            title="Cluster"
            live={cluster && !read.error}
            actions={actions}
            tabs={
                <Tabs
                    label="Cluster"
                    value={VIEWS.has(tab) ? tab : ""}
                    tabs={tabs.map((tab) => ({ ...tab, to: paths.cluster(tab.id) }))}
                />
            }
        >
            <Loaded read={read}>
                {(cluster) => <View cluster={cluster} staleSince={read.error ? read.dataUpdatedAt : 0} />}
            </Loaded>
        </Page>
    );
}

function describeVersions({ hosts }: ClusterStatus): string {
    const versions = new Set(hosts.filter((host) => !host.downTime).map((host) => host.version));
    return versions.size > 0 ? `Hosts run ${[...versions].join(" and ")}` : "";
}
