// Runs the programs of programs.py as jobs of the TypeScript library. workers.py describes its arguments and output.

import { JobFailed, Reject, WaitTimedOut, connect } from "conclave-client";

const settings = JSON.parse(process.argv[2]);
const failedRuns = new Set();

/** The failure that programs catch. */
class Declined extends Error {}
/** The failure that ends an attempt. */
class Injected extends Error {}

class Interpreter {
    /** Lets the loser of a race finish, by the step that has won it with a failure. Only its fallback makes that final. */
    #releases = new Map();

    constructor(job) {
        this.job = job;
    }

    tell(event, name) {
        console.log(JSON.stringify([this.job.data.run, event, name, this.job.id, this.job.attempt]));
    }

    async run(program, out) {
        const values = [];
        for (const operation of program) values.push(await this[operation.do](operation, out));
        return values.filter((value) => value !== undefined);
    }

    async keep(name, work) {
        const value = await this.job.step(name, work, { errors: [Declined] });
        this.tell("finished", name);
        return value;
    }

    async point({ name }) {
        const { run, fault } = this.job.data;
        if (!settings.has_faults || fault?.point !== name || failedRuns.has(run)) return;
        if (fault.kind === "fail") {
            failedRuns.add(run);
            this.tell("interrupted", name);
            throw new Injected(name);
        }
        // In a step, so that the job does not park.
        await this.job.step("frozen", () => new Promise(() => this.tell("interrupted", name)));
    }

    async append({ name }, out) {
        await out.append(`${name} `);
    }

    writer({ name, body }) {
        const { job } = this;
        return job.room.stream(`${job.data.run}/${name}`).write((out) => this.run(body, out), { job });
    }

    step({ name, body, declines }, out, declined) {
        return this.keep(name, async () => {
            if (declined) this.tell("finished", declined);
            this.tell("ran", name);
            const values = await this.run(body, out);
            if (declines) throw new Declined(name);
            return values;
        });
    }

    async catch({ body, declined, fallback }, out) {
        try {
            return await this.run(body, out);
        } catch (error) {
            if (!(error instanceof Declined)) throw error;
            const value = await this.step(fallback, out, declined);
            this.#releases.get(declined)?.();
            return [error.message, value];
        }
    }

    async retry({ name }) {
        for (let refusals = 0; refusals < 2; refusals++) {
            try {
                return await this.keep(name, () => Promise.reject(new Declined(name)));
            } catch (error) {
                if (!(error instanceof Declined)) throw error;
            }
        }
        return this.keep(name, () => {
            this.tell("ran", name);
            return name;
        });
    }

    parallel({ branches }, out) {
        return Promise.all(branches.map((branch) => this.run(branch, out)));
    }

    async race({ name, body, loser: kind, awaits_loser: awaitsLoser }, out) {
        const { job } = this;
        const decision = Promise.withResolvers();
        const losers = {
            step: () => job.step(name, () => decision.promise),
            signal: () => job.waitFor(name),
            sleep: () => job.sleep(name, 3_600_000),
        };
        const loser = losers[kind]().then((value) => ["the loser has won", value]);
        const value = await Promise.race([loser, this.run(body, out)]).catch((error) => {
            this.#releases.set(error.message, decision.resolve);
            throw error;
        });
        if (kind === "signal") await this.keep(`${name} release`, () => job.room.job(job.id).signal(name));
        decision.resolve();
        if (awaitsLoser) await loser;
        return value;
    }

    async sleep({ name, ms }) {
        await this.job.sleep(name, ms);
        return name;
    }

    async timeout({ name, ms }) {
        try {
            return await this.job.waitFor(name, { timeoutMs: ms });
        } catch (error) {
            if (!(error instanceof WaitTimedOut)) throw error;
            return name;
        }
    }

    async signal({ name, count, polls }) {
        this.tell("awaits", name);
        const values = [];
        while (values.length < count) {
            const wait = `${name} ${values.length}`;
            values.push(await (polls ? this.poll(wait, name) : this.job.waitFor(wait, { signal: name })));
        }
        return values;
    }

    async poll(name, signal, turn = 0) {
        const wait = this.job.waitFor(`${name} ${turn}`, { signal });
        const sleep = this.job.sleep(`${name} ${turn} limit`, 4 ** turn);
        return (await Promise.race([wait, sleep])) ?? this.poll(name, signal, turn + 1);
    }

    async children({ jobs, body, joins }, out) {
        const { job } = this;
        const children = [];
        for (const one of jobs) children.push(await job.spawn(one.name, "programs", { ...job.data, job: one }));
        const values = await this.run(body, out);
        const results = await (joins ? job.join(children) : Promise.all(children.map(outcome)));
        return [values, results.map((result) => (result instanceof JobFailed ? "failed" : result))];
    }
}

async function outcome(child) {
    try {
        return await child.result();
    } catch (error) {
        if (!(error instanceof JobFailed)) throw error;
        return error;
    }
}

function handle(job, tx) {
    const interpreter = new Interpreter(job);
    const { name, body, rejects } = job.data.job;
    interpreter.tell("began", name);
    tx.state.add(`${job.data.run}/${name}`);
    if (rejects) throw new Reject("rejected as planned");
    return interpreter.run(body);
}

const client = connect();
const { rooms, slots, lease_ms: leaseMs, name } = settings;
const queue = rooms.includes("*") ? client.queue("programs", { rooms }) : (await client.room(rooms)).queue("programs");
const onError = (error, { item }) => console.error(`item ${item} has failed: ${error}`);
await queue.work(handle, { concurrency: slots, leaseMs, name: name || undefined, onError });
