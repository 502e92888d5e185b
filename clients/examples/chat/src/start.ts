// Runs the backend and a worker in one process. In production, deploy each by itself.

import { startCluster } from "conclave-client/testing";

if (!process.env.CONCLAVE_API_KEY) {
    const { address, apiKey } = await startCluster();
    Object.assign(process.env, { CONCLAVE_ADDRESS: address, CONCLAVE_API_KEY: apiKey });
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit());
}
await import("./backend.js");
await import("./worker.js");
