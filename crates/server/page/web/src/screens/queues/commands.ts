// Commands and sample code for queues.

import { cli } from "../../data";

export type Flags = Record<string, string | number | boolean | string[] | undefined>;

/** Returns `conclave room queue VERB …`. Leaves out empty flags. A name or a value may start with a hyphen. */
export function queueCommand(verb: string, words: (string | bigint)[], flags: Flags = {}): string {
    const given = Object.entries(flags).flatMap(([name, values]) =>
        values ? [values].flat().flatMap((value) => flag(`--${name}`, value)) : [],
    );
    const needsSeparator = words.some((word) => String(word).startsWith("-"));
    return cli("room", "queue", verb, needsSeparator ? [...given, "--", ...words] : [...words, ...given]);
}

function flag(name: string, value: string | number | true): string[] {
    if (value === true) return [name];
    return /^-./s.test(String(value)) ? [`${name}=${value}`] : [name, String(value)];
}

export function sendCode(room: string, queue: string): Record<string, string> {
    const send = `await room.queue(${JSON.stringify(queue)}).send`;
    return {
        Shell: queueCommand("send", [room, queue], { json: '{"order": 1}' }),
        TypeScript: `const room = await client.room("${room}");\n${send}({ order: 1 });`,
        Python: `room = await client.room("${room}")\n${send}({"order": 1})`,
    };
}

export function workCode(room: string, queue: string): Record<string, string> {
    const work = `await room.queue(${JSON.stringify(queue)}).work`;
    return {
        Shell: `# Prints one item, and removes it from the queue.\n${queueCommand("receive", [room, queue], { ack: true })}`,
        TypeScript: `${work}(async (job) => console.log(job.data));`,
        Python: `async def handle(job, tx):\n    print(job.data)\n\n${work}(handle)`,
    };
}
