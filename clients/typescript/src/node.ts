// The package's entry in Node, which prefers gRPC and reads the same variables as the command line.

import { readFileSync } from "node:fs";
import { env } from "node:process";

import { Client, type ConnectOptions } from "./client.js";
import { messageOf } from "./errors.js";
import { FieldInvalid } from "./generated/errors.js";
import { trackScopes } from "./queue/node.js";
import { handleSigterm } from "./queue/sigterm.js";
import { EitherTransport } from "./transport/either.js";

export * from "./index.js";

export function connect(addressOrOptions: string | ConnectOptions = {}): Client {
    const options = typeof addressOrOptions === "string" ? { address: addressOrOptions } : addressOrOptions;
    const { address = env.CONCLAVE_ADDRESS, token = env.CONCLAVE_TOKEN } = options;
    const tls = options.tls ?? {
        ca: pem("CONCLAVE_TLS_CA"),
        cert: pem("CONCLAVE_TLS_CERT"),
        key: pem("CONCLAVE_TLS_KEY"),
    };
    trackScopes();
    return new Client({ ...options, address, token }, (url) => new EitherTransport(url, tls), handleSigterm);
}

function pem(variable: string): string | undefined {
    const path = env[variable];
    try {
        return path ? readFileSync(path, "utf8") : undefined;
    } catch (cause) {
        throw new FieldInvalid(`${variable} must name a PEM file: ${messageOf(cause)}`, { cause });
    }
}
