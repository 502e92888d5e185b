// Instructions for the work that needs a shell. They are built in, because the manual may be out of reach in an outage.

import type { ClusterStatus } from "conclave-client/api";
import { BookOpen, type LucideIcon, Plus } from "lucide-react";
import { type ReactNode, useState } from "react";

import { cli } from "../../data";
import { Button, Code, Dialog, Section, TextField } from "../../ui";

export function Instructions({
    label,
    title = label,
    icon,
    children,
}: {
    label: string;
    title?: string;
    icon: LucideIcon;
    children: ReactNode;
}) {
    const [isOpen, setOpen] = useState(false);
    return (
        <>
            <Button icon={icon} onClick={() => setOpen(true)}>
                {label}
            </Button>
            {isOpen && (
                <Dialog wide title={title} onClose={() => setOpen(false)}>
                    {children}
                </Dialog>
            )}
        </>
    );
}

export function Guide() {
    return (
        <Instructions label="Read the guide" title="Keeping the cluster safe" icon={BookOpen}>
            <Section title="To restart or upgrade">
                <p>
                    Stop one host whose answer is “Yes”, with SIGTERM, and give it a minute. Start it again, and wait
                    for the next host’s “Yes”.
                </p>
            </Section>
            <Section title="One host is down">
                <p>
                    Start it with its usual command. If the machine is gone, add a host, and then drain and remove the
                    old one. After <code>cluster.replace_after</code>, its replicas move to spare hosts by themselves.
                </p>
            </Section>
            <Section title="Most hosts are down">
                <p>
                    Nothing is lost while their disks are intact: start them again. If some disks are lost for good,{" "}
                    <code>conclave node remove</code> gives those hosts up, and first says what may be lost. If no disk
                    survives, restore a backup.
                </p>
            </Section>
            <Section title="A disk is full">
                <p>Reads, acknowledgements and deletions still work. Enlarge the disk, delete data, or drain it.</p>
            </Section>
        </Instructions>
    );
}

export function AddHost({ cluster }: { cluster: ClusterStatus }) {
    const [address, setAddress] = useState("");
    const running = cluster.hosts
        .filter((host) => !host.downTime)
        .slice(0, 3)
        .map((host) => host.address);
    return (
        <Instructions label="Add host" icon={Plus}>
            <p>
                Give the new machine an empty data folder, the cluster token and a configuration like that of the other
                hosts. The host appears here when it has joined, and gets its share of the replicas.
            </p>
            <TextField label="Address of the new host" placeholder="HOST:7100" value={address} onChange={setAddress} />
            <Code
                code={cli(
                    "host",
                    "--config",
                    "/etc/conclave/conclave.toml",
                    "--advertise",
                    address || "HOST:7100",
                    running.length > 0 && ["--join", running.join()],
                )}
            />
        </Instructions>
    );
}
