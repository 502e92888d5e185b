// The period and the bound of a project's trash, and the project's lock.

import type { ProjectSettings } from "conclave-client/api";
import { Lock, LockOpen, Pencil, ShieldCheck } from "lucide-react";
import { useState } from "react";

import { can, cli, formatBytes, formatDuration, project, raw, toMs, useCall } from "../../data";
import { Action, Banner, Select } from "../../ui";
import { POLLED, projectName } from "../access/grants";
import { useLimitFields } from "../access/limits";

const PERIODS_IN_MS = [0, 1, 7, 30, 90, 366].map((days) => String(days * 86_400_000));
const BOUND = { trashMaxBytes: "Bound" };

export function Protection() {
    const name = projectName();
    const settings = useCall("getProject", { name }, POLLED).data?.project?.settings;
    if (!settings) return null;
    const { locked, trashPeriod, trashMaxBytes } = settings;
    const isOff = !toMs(trashPeriod);
    const verb = locked ? "Unlock" : "Lock";
    const actions = (
        <>
            <Edit settings={settings} />
            <Action
                key={verb}
                small
                label={`${verb} project…`}
                icon={locked ? LockOpen : Lock}
                scope="operator"
                done={`Project ${verb.toLowerCase()}ed`}
                command={cli("projects", verb.toLowerCase(), project)}
                run={() =>
                    raw.updateProject({ name, settings: { locked: !locked }, updateMask: { paths: ["locked"] } })
                }
            >
                A locked project cannot be deleted, but its rooms can.
            </Action>
        </>
    );
    const bound = trashMaxBytes === undefined ? "the default bound" : formatBytes(trashMaxBytes);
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

/** Sends only the fields that the person has changed. */
function Edit({ settings }: { settings: ProjectSettings }) {
    const name = projectName();
    const [seen, setSeen] = useState(settings);
    const [chosen, choose] = useState<string>();
    const form = useLimitFields(BOUND, seen, { unset: "The default" });
    const stored = String(toMs(seen.trashPeriod));
    const period = chosen ?? stored;
    const changes = () => {
        const { trashMaxBytes } = form.amounts();
        return { trashMaxBytes, hasPeriod: period !== stored, hasBound: trashMaxBytes !== seen.trashMaxBytes };
    };
    const save = async () => {
        const { trashMaxBytes, hasPeriod, hasBound } = changes();
        if (!hasPeriod && !hasBound) return;
        // Settings have no revision, so this compares them just before the write.
        const now = (await raw.getProject({ name })).project?.settings;
        if (
            (hasPeriod && String(toMs(now?.trashPeriod)) !== stored) ||
            (hasBound && now?.trashMaxBytes !== seen.trashMaxBytes)
        )
            throw new Error("the settings have changed since you opened this form. Open it again to go on");
        await raw.updateProject({
            name,
            settings: {
                ...(hasPeriod && { trashPeriod: { seconds: BigInt(period) / 1000n } }),
                ...(hasBound && { trashMaxBytes }),
            },
            updateMask: { paths: [hasPeriod ? "trash_period" : [], hasBound ? "trash_max_bytes" : []].flat() },
        });
    };
    const command = () => {
        const { hasPeriod, hasBound } = changes();
        const flags = [hasPeriod && `--trash-period=${Number(period) / 1000}s`, ...(hasBound ? form.flags() : [])];
        return cli("projects", hasPeriod || hasBound ? "update" : "get", project, flags);
    };
    const reset = () => {
        setSeen(settings);
        choose(undefined);
        form.reset();
    };
    const periods = [...new Set([...PERIODS_IN_MS, stored])].map((id) => ({
        id,
        label: id === "0" ? "No time: deletions are final" : formatDuration(Number(id)),
    }));
    return (
        <Action
            small
            label="Edit…"
            title="Settings of the trash"
            submit="Save"
            icon={Pencil}
            scope="project"
            done="Saved"
            onOpen={reset}
            command={command}
            run={save}
        >
            <Select
                label="Keep deletions for"
                hint="Applies to later deletions."
                options={periods}
                value={period}
                onChange={choose}
            />
            {can("operator") && form.fields}
            <div className="muted">
                {can("operator")
                    ? "A lower bound erases the oldest entries for good."
                    : "Only an operator changes the bound."}
            </div>
        </Action>
    );
}
