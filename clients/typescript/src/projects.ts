// Deletes projects, and restores them from the trash.

import type { DeletedProject } from "./generated/api.js";
import type { Raw } from "./raw.js";
import { type Abortable, sleep } from "./waiting.js";

const POLL_MS = 250;

/** Every call needs an operator's credential. */
export class Projects {
    #raw: Raw;

    /** @internal */
    constructor(raw: Raw) {
        this.#raw = raw;
    }

    /** Moves a project to the trash, and waits until its name is free. Returns its entry, unless the trash is off. */
    async delete(project: string, options: Abortable = {}): Promise<DeletedProject | undefined> {
        const name = nameOf(project);
        const { deletedProject } = await this.#raw.deleteProject({ name }, options);
        await this.#waitForWorkers(name, options);
        return deletedProject;
    }

    /** Lists the projects in the trash, the newest deletion first. */
    async deleted(options?: Abortable): Promise<DeletedProject[]> {
        return (await this.#raw.listDeletedProjects({}, options)).deletedProjects;
    }

    /** Brings back the newest deletion, or that with `id`, and waits until the project works. */
    async restore(project: string, options: { id?: string; withKeys?: boolean } & Abortable = {}): Promise<void> {
        const name = nameOf(project);
        await this.#raw.restoreProject({ name, id: options.id, withKeys: options.withKeys }, options);
        await this.#waitForWorkers(name, options);
    }

    /** Erases all deletions of a project for good, or that with `id`. */
    async purge(project: string, options: { id?: string } & Abortable = {}): Promise<void> {
        await this.#raw.purgeProject({ name: nameOf(project), id: options.id }, options);
    }

    /** Makes `delete` throw `DeletionLocked`. */
    lockDeletion(project: string): Promise<void> {
        return this.#update(project, { locked: true });
    }

    unlockDeletion(project: string): Promise<void> {
        return this.#update(project, { locked: false });
    }

    async #update(project: string, settings: { locked: boolean }): Promise<void> {
        await this.#raw.updateProject({ name: nameOf(project), settings, updateMask: { paths: ["locked"] } });
    }

    async #waitForWorkers(name: string, { signal }: Abortable): Promise<void> {
        for (; ; await sleep(POLL_MS, signal)) {
            const { projects } = await this.#raw.listProjects({}, { signal });
            if (!projects.some((one) => one.name === name && (one.deleting || one.restoring))) return;
        }
    }
}

function nameOf(project: string): string {
    return project.startsWith("projects/") ? project : `projects/${project}`;
}
