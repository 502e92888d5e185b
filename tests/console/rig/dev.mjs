// Runs `conclave dev` as a newcomer would: in an empty folder, and with an empty environment.

import { BINARY, Node } from "./cluster.mjs";
import { after, temporaryFolder } from "./support.mjs";

/** Returns the process, which has not started yet. */
export function dev(flags, folder = temporaryFolder()) {
    const words = ["dev", "--hosts=1", "--shards=1", "--listen=127.0.0.1:0", ...flags];
    const node = new Node([BINARY, ...words], { cwd: folder, env: { TMPDIR: folder } });
    after(() => node.kill());
    return node;
}

/** Starts the process, and returns the console's link with its parts. */
export async function linkOf(node) {
    const [, link, address, token] = await node.start().says(/((http\S+)\/console\/\S*#token=(\S+))\n/);
    return { link, address, token };
}
