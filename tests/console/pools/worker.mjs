// A worker of the pool, which counts each job in its room: node worker.mjs LIBRARY

const { library } = await import(process.argv[2]);

async function count(job, tx) {
    await job.room.stream(job.id).write((out) => out.append(job.data), { job });
    tx.state.add(job.id);
    console.log("job");
}

const client = library.connect();
await client.raw.getCaller({});
console.log("ready");
await client.queue("jobs", { rooms: "chat-*" }).work(count, { concurrency: 16, leaseMs: 5000 });
