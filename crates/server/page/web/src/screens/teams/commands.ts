// Shell commands for teams.

import { address, cli, curl, quote } from "../../data";

/** Returns a `conclave mesh` command that takes the same credential as the console's other commands. */
export function mesh(
    verb: string,
    words: string[],
    flags: Record<string, string | number | true | undefined> = {},
): string {
    const given = Object.entries(flags).filter(([, value]) => value !== undefined && value !== "");
    const options = given.map(([name, value]) => (value === true ? `--${name}` : `--${name}=${value}`));
    const command = cli("mesh", verb.split(" "), options);
    const gateway = '--address "$CONCLAVE_ADDRESS"';
    const operands = words.map(quote).join(" ");
    const lines = words.some((word) => word.startsWith("-"))
        ? [command, `${gateway} -- ${operands}`]
        : [`${command} ${operands}`, gateway];
    return ['CONCLAVE_MESH_KEY="$CONCLAVE_TOKEN"', ...lines].join(" \\\n  ");
}

/** Returns a request, for a change that has no verb. */
export function meshRequest(method: string, path: string[], body?: object): string {
    return curl(method, ["/mesh/v1/meshworks", ...path.map(encodeURIComponent)].join("/"), body);
}

/** Returns the command that opens an agent's editor. */
export function startCommand(team: string, agent: { name: string; guest?: string }): string {
    return cli("mesh", agent.guest ? "run" : "go", agent.name, "--mesh", team, "--address", address);
}
