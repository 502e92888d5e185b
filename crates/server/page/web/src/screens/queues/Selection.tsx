// Redrives, deletes and exports one item, the ticked items, or all dead letters that pass the filters.

import { toJson } from "@bufbuild/protobuf";
import { ItemNotFound, pages } from "conclave-client";
import { CancelItemsResponse_Result as Result, ItemState, type QueueItem, QueueItemSchema } from "conclave-client/api";
import { Download, RotateCcw, Trash2 } from "lucide-react";

import { download, formatNumber, plural, raw, setParams, shortName, textOf, useRoom } from "../../data";
import { Action, type ActionProps, Button, toast, useWrite } from "../../ui";
import { queueCommand } from "./commands";

/** Without `items`, selects all dead letters that pass the filters. */
interface Selection {
    parent: string;
    items?: bigint[];
    /** Dead letters that are left out although they pass the filters. */
    except?: bigint[];
    text?: string;
    sourceQueue?: string;
    cause?: string;
}

const BATCH = 128;

export function SelectionBar({
    selection,
    state,
    count,
    isPartial,
}: {
    selection: Selection;
    state: ItemState;
    count: number;
    isPartial: boolean;
}) {
    const exporting = useWrite();
    const amount = formatNumber(count) + (isPartial ? "+" : "");
    const what = describeCount(count, isPartial);
    return (
        <>
            <span className="inline grow">
                <strong>{amount} selected</strong>
                {!selection.items && (
                    <span className="muted">
                        {selection.cause ? "all with this cause" : "all that match"}
                        {selection.except?.length ? `, except ${formatNumber(selection.except.length)}` : ""}
                    </span>
                )}
            </span>
            {state !== ItemState.LEASED && <DeleteAction selection={selection} what={what} />}
            <Button
                icon={Download}
                disabled={exporting.isRunning}
                onClick={() => exporting.run(() => exportItems(selection))}
            >
                Export
            </Button>
            {state === ItemState.UNSPECIFIED && (
                <RedriveAction
                    selection={selection}
                    what={what}
                    label={`Redrive ${amount}`}
                    variant="primary"
                    direct="labelled"
                />
            )}
        </>
    );
}

export function describeCount(count: number, isPartial: boolean): string {
    return isPartial ? `At least ${plural(count, "item")}` : plural(count, "item");
}

export function RedriveAction({
    selection,
    what,
    ...look
}: { selection: Selection; what: string } & Pick<ActionProps, "label" | "title" | "variant" | "direct">) {
    const { room } = useRoom();
    const queue = shortName(selection.parent);
    const redrive = async () => {
        let moved = 0n;
        const { except, ...request } = selection;
        const numbers = except?.length ? await numbersOf(selection) : selection.items;
        for (const items of numbers ? batches(numbers.toSorted((a, b) => Number(a - b))) : [[]]) {
            for await (const page of pages(raw.redriveItems, { ...request, items })) moved += page.movedCount;
        }
        if (!selection.items) setParams({ cause: "" });
        toast(`Redrove ${plural(moved, "item")}`, moved ? "good" : "bad");
    };
    const command = () =>
        selection.except?.length
            ? forEachMatch("redrive", room, selection)
            : queueCommand(
                  "redrive",
                  [room, queue, ...(selection.items ?? [])],
                  selection.items ? {} : flagsOf(selection),
              );
    return (
        <Action {...look} icon={RotateCcw} scope={`queues.receive=${queue}`} command={command} run={redrive}>
            <div>{what} will return to the original queue, with a new count of attempts.</div>
            <div className="muted">
                A job keeps its id, its waits and its finished steps, which do not run again. Its streams start anew.
            </div>
        </Action>
    );
}

export function DeleteAction({ selection, what }: { selection: Selection; what: string }) {
    const { room } = useRoom();
    const queue = shortName(selection.parent);
    const remove = async () => {
        const numbers = await numbersOf(selection);
        let deleted = 0;
        for (const items of batches(numbers)) {
            const { results } = await raw.cancelItems({ parent: selection.parent, items });
            deleted += results.filter((result) => result === Result.CANCELLED).length;
        }
        if (!selection.items) setParams({ cause: "" });
        toast(`Deleted ${plural(deleted, "item")}${deleted < numbers.length ? "; the rest was leased or gone" : ""}`);
    };
    const command = () => {
        const cancel = (items: bigint[]) => queueCommand("cancel", [room, queue, ...items]);
        if (selection.items) return batches(selection.items).map(cancel).join(" &&\n");
        return forEachMatch("cancel", room, selection);
    };
    return (
        <Action
            label="Delete…"
            icon={Trash2}
            scope={`queues.send=${queue}`}
            loses={`${what} of ${queue} will be lost, and never delivered.`}
            command={command}
            run={remove}
        />
    );
}

/** Returns a command that gives the numbers of the selected dead letters to `verb`. */
function forEachMatch(verb: string, room: string, selection: Selection): string {
    const words = [room, shortName(selection.parent)];
    const flags = { "dead-letters": true, ...flagsOf(selection), max: 100_000, output: "json" };
    const without = selection.except?.length ? ` | grep -vxE '${selection.except.join("|")}'` : "";
    const numbers = `${queueCommand("search", words, flags)} | jq -r '.[].item'${without}`;
    return `${numbers} | xargs -r -n ${BATCH} ${queueCommand(verb, words)}`;
}

async function numbersOf(selection: Selection): Promise<bigint[]> {
    return selection.items ?? (await readItems(selection, 1)).map(({ item }) => item);
}

/** Saves one line of JSON for each item. `text` repeats the body, if it is text. */
async function exportItems(selection: Selection): Promise<void> {
    const lineOf = (item: QueueItem) =>
        `${JSON.stringify({ text: textOf(item.content?.body ?? ""), ...(toJson(QueueItemSchema, item) as object) })}\n`;
    download(`${shortName(selection.parent)}.jsonl`, (await readItems(selection, 0)).map(lineOf));
}

async function readItems({ items, except = [], ...filter }: Selection, maxBodyBytes: number): Promise<QueueItem[]> {
    const found: QueueItem[] = [];
    if (items) {
        for (const batch of batches(items, 16)) {
            const reads = batch.map((item) => raw.getItem({ parent: filter.parent, item }).catch(unlessGone));
            found.push(...(await Promise.all(reads)).flatMap((read) => read?.item ?? []));
        }
    } else {
        for await (const page of pages(raw.searchItems, { ...filter, deadLetters: true, maxBodyBytes, pageSize: 1000 }))
            found.push(...page.items.filter(({ item }) => !except.includes(item)));
    }
    return found;
}

function unlessGone(error: unknown): undefined {
    if (!(error instanceof ItemNotFound)) throw error;
}

function flagsOf({ text, cause, sourceQueue }: Selection) {
    return { from: sourceQueue, cause, contains: text };
}

function batches(items: bigint[], size = BATCH): bigint[][] {
    return Array.from({ length: Math.ceil(items.length / size) }, (_, index) =>
        items.slice(index * size, (index + 1) * size),
    );
}
