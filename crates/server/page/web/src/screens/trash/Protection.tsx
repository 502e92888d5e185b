// The period and the bound of a project's trash, and the project's lock.

import type { Project } from "conclave-client/api";
import { Lock, LockOpen, Pencil, ShieldCheck } from "lucide-react";

import { can, cli, formatBytes, formatDuration, project, raw, toMs, useCall } from "../../data";
import { Banner, Change, type Changes, Edit, Select } from "../../ui";
import { POLLED, projectName } from "../access/grants";
import { changedLimits, limitFields, limitFlags, limitTexts } from "../access/limits";

const PERIODS_IN_MS = [0, 1, 7, 30, 90, 366].map((days) => String(days * 86_400_000));
const BOUND = { trashMaxBytes: "Largest size" };
const LABELS = { ...BOUND, trashPeriod: "Keep deletions for" };

export function Protection() {
    const name = projectName();
    const stored = useCall("getProject", { name }, POLLED).data?.project;
    if (!stored?.settings) return null;
    const { locked, trashPeriod, trashMaxBytes } = stored.settings;
    const isOff = !toMs(trashPeriod);
    const verb = locked ? "Unlock" : "Lock";
    const actions = (
        <>
            <EditTrash stored={stored} />
            <Change
                key={verb}
                small
                label={`${verb} project…`}
                icon={locked ? LockOpen : Lock}
                scope="operator"
                done={`Project ${verb.toLowerCase()}ed`}
                command={cli("projects", verb.toLowerCase(), project)}
                record={stored}
                read={readProject}
                labels={LABELS}
                run={({ etag }) =>
                    raw.updateProject({ name, etag, settings: { locked: !locked }, updateMask: { paths: ["locked"] } })
                }
            >
                A locked project cannot be deleted, but its rooms can.
            </Change>
        </>
    );
    const bound = trashMaxBytes === undefined ? "the default size" : formatBytes(trashMaxBytes);
    return (
        <Banner
            tone={isOff ? "warn" : "accent"}
            icon={isOff ? undefined : ShieldCheck}
            title={
                isOff
                    ? "The trash is off, so deletions are final."
                    : `Deletions are kept for ${formatDuration(trashPeriod)}.`
            }
            actions={actions}
        >
            {!isOff && `Above ${bound}, the oldest go first. `}
            {locked && "The project is locked against its deletion."}
        </Banner>
    );
}

async function readProject(): Promise<Project | undefined> {
    return (await raw.getProject({ name: projectName() })).project;
}

function draftOf({ settings }: Project) {
    return { ...limitTexts(BOUND, settings), period: String(toMs(settings?.trashPeriod)) };
}

function save(changes: Changes<Project, ReturnType<typeof draftOf>>) {
    const { seen, draft, changed } = changes;
    const period = changed.includes("period") && { trashPeriod: { seconds: BigInt(draft.period) / 1000n } };
    return raw.updateProject({
        name: seen.name,
        etag: seen.etag,
        settings: { ...period, ...changedLimits(BOUND, changes) },
        updateMask: { paths: changed.map((key) => (key === "period" ? "trash_period" : "trash_max_bytes")) },
    });
}

function commandOf(changes: Changes<Project, ReturnType<typeof draftOf>>): string {
    const { draft, changed } = changes;
    const period = changed.includes("period") && `--trash-period=${Number(draft.period) / 1000}s`;
    return cli("projects", changed.length > 0 ? "update" : "get", project, period, limitFlags(BOUND, changes));
}

function EditTrash({ stored }: { stored: Project }) {
    const periods = (seen: Project) =>
        [...new Set([...PERIODS_IN_MS, draftOf(seen).period])].map((id) => ({
            id,
            label: id === "0" ? "No time: deletions are final" : formatDuration(Number(id)),
        }));
    return (
        <Edit
            small
            label="Edit…"
            title="Settings of the trash"
            icon={Pencil}
            scope="project"
            done="Saved"
            record={stored}
            read={readProject}
            labels={LABELS}
            draftOf={draftOf}
            command={commandOf}
            save={save}
        >
            {(form) => (
                <>
                    <Select
                        label={LABELS.trashPeriod}
                        hint="Applies to later deletions."
                        options={periods(form.seen)}
                        {...form.bind("period")}
                    />
                    {can("operator") && limitFields(BOUND, form, "The default")}
                    <div className="muted">
                        {can("operator")
                            ? "A smaller size erases the oldest entries for good."
                            : "Only an operator changes the largest size."}
                    </div>
                </>
            )}
        </Edit>
    );
}
