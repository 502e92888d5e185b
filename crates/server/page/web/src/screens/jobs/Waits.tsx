// The open waits of a room's jobs.

import { type JobStep, JobStep_Kind as Kind } from "conclave-client/api";
import { Hourglass } from "lucide-react";
import type { ReactNode } from "react";

import { setParams, useParam, useRoom } from "../../data";
import { Ago, Card, type Column, Empty, Filter, Split, Table } from "../../ui";
import { JobPanel, PANEL_WIDTH } from "./JobPanel";
import { usePolledList } from "./polling";
import { Awaited } from "./Steps";

const COLUMNS: Column<JobStep>[] = [
    { title: "Job", className: "mono", cell: ({ job }) => job },
    { title: "Wait", wideOnly: true, cell: ({ name }) => name },
    { title: "Waits for", width: "2fr", cell: (wait) => <Awaited wait={wait} /> },
    {
        title: "Began",
        width: 80,
        align: "right",
        className: "muted",
        wideOnly: true,
        cell: ({ time }) => <Ago time={time} />,
    },
    {
        title: "Ends",
        width: 64,
        align: "right",
        className: "muted",
        cell: ({ expireTime }) => (expireTime ? <Ago time={expireTime} /> : "–"),
    },
];
const EXAMPLES = {
    TypeScript: `const verdict = await job.waitFor("approval");`,
    Python: `verdict = await job.wait_for("approval")`,
};
const keyOf = (job: string, wait: string) => JSON.stringify([job, wait]);

export function Waits({ tabs }: { tabs: ReactNode }): ReactNode {
    const { parent } = useRoom();
    const [job] = useParam("job");
    const [wait] = useParam("wait");
    const [text, setText] = useParam("q");
    const listed = usePolledList("listJobWaits", { parent }, (page) => page.waits);
    const matches = ({ job, name, signal, child }: JobStep) =>
        [job, name, signal, child].some((part) => part.toLowerCase().includes(text.toLowerCase()));
    const open = listed.rows.find((row) => row.job === job && row.name === wait);
    const panel = job && (
        <JobPanel
            key={job}
            id={job}
            signal={open?.kind === Kind.SIGNAL ? open.signal : undefined}
            onClose={() => setParams({ job: "", wait: "" })}
        />
    );
    const empty = (
        <Empty icon={Hourglass} title="No job is waiting" code={EXAMPLES}>
            A job can wait for a time, a signal or a child, and holds no worker meanwhile.
        </Empty>
    );
    return (
        <Split sideWidth={PANEL_WIDTH} side={panel}>
            <Card fill tabs={tabs} actions={<Filter label="Filter waits" value={text} onChange={setText} />}>
                <Table
                    label="Open waits"
                    read={listed}
                    rows={text ? listed.rows.filter(matches) : listed.rows}
                    keyOf={(row) => keyOf(row.job, row.name)}
                    columns={COLUMNS}
                    selected={keyOf(job, wait)}
                    onOpen={(row) => setParams({ job: row.job, wait: row.name })}
                    empty={text ? "No wait matches." : empty}
                />
            </Card>
        </Split>
    );
}
