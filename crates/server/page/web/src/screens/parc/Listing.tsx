// The form that most sections have: a table with a filter, and a panel for one row.

import type { ReactNode } from "react";

import { type Pages, useParam } from "../../data";
import { Card, type Column, Filter, Panel, Split, Table } from "../../ui";
import { type Visit, jsonOf } from "./model";

export interface SectionProps {
    visit: Visit;
    tabs: ReactNode;
    identity: ReactNode;
}

interface ListingProps<Row> extends SectionProps {
    label: string;
    rows: Row[] | undefined;
    read?: Pages<Row>;
    keyOf(row: NoInfer<Row>): string;
    columns: Column<NoInfer<Row>>[];
    details(row: Row): ReactNode;
    empty?: ReactNode;
    footer?: ReactNode;
    follow?: boolean;
}

export function Listing<Row>({ tabs, identity, rows = [], details, footer, empty, ...table }: ListingProps<Row>) {
    const [filter, setFilter] = useParam("q");
    const [selected, select] = useParam("item");
    const item = rows.find((row) => table.keyOf(row) === selected);
    const shown = filter
        ? rows.filter((row) =>
              jsonOf(Object.values(row as object))
                  .toLowerCase()
                  .includes(filter.toLowerCase()),
          )
        : rows;
    return (
        <Split
            side={
                item && (
                    <Panel key={selected} title={selected} onClose={() => select("")}>
                        {details(item)}
                    </Panel>
                )
            }
        >
            <Card
                fill
                tabs={tabs}
                footer={footer}
                actions={
                    <>
                        {(filter || !item) && <Filter label="Filter" value={filter} onChange={setFilter} />}
                        {identity}
                    </>
                }
            >
                <Table
                    {...table}
                    rows={shown}
                    selected={selected}
                    onOpen={(row) => select(table.keyOf(row))}
                    empty={filter ? "Nothing matches." : empty}
                />
            </Card>
        </Split>
    );
}
