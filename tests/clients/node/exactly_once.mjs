// Example Conclave worker whose effects happen exactly once, although a queue may deliver a job several times.
//
// The worker acknowledges a job, stores the result and sends the next item in one commit. The commit fails if the
// worker has lost the job's lease, so only one delivery of each job has an effect. Effects outside the room, such as an
// email, are not part of the commit and can happen more than once.
//
//     sh fetch.sh
//     export CONCLAVE_ADDRESS=… CONCLAVE_TOKEN=…      # as `cargo xtask dev` prints them
//     node exactly_once.mjs new-room

import { randomUUID } from "node:crypto";
import { Cluster, reasonOf } from "./resume.mjs";

const JOBS = 10;
// Time that one receive waits for a job. It must be shorter than the call timeout of `Cluster.ask`.
const WAIT_SECONDS = 5;

/** Squares the numbers in the queue `jobs`. Stores each square under `results/` and sends it to `squares`. */
class Worker {
  constructor(cluster, room, { name, leaseSeconds }) {
    this.cluster = cluster;
    this.room = room;
    this.name = name;
    this.leaseSeconds = leaseSeconds;
  }

  /** Waits for a job and leases it. */
  async receive() {
    for (;;) {
      const { deliveries } = await this.cluster.ask(this.cluster.queues, "receiveItems", {
        parent: `${this.room}/queues/jobs`,
        consumer: this.name,
        lease: { seconds: this.leaseSeconds },
        wait: { seconds: WAIT_SECONDS },
        requestId: randomUUID(),
      });
      if (deliveries.length > 0) return deliveries[0];
    }
  }

  /** Computes and commits the job's result. Returns false if the lease was lost and the result is discarded. */
  async process(job) {
    const result = Buffer.from(`${Number(job.body) ** 2}`);
    const writes = [
      { ackDeliveries: { parent: "queues/jobs", deliveries: [job.id] } },
      { putEntry: { name: `state/results/${job.id.item}`, value: result } },
      { sendItems: { parent: "queues/squares", items: [{ body: result }] } },
    ];
    try {
      // After a transient error or an unknown outcome, `ask` sends the same request with the same id again. If the
      // commit was already applied, the cluster returns the original response.
      await this.cluster.ask(this.cluster.rooms, "commit", { parent: this.room, writes, requestId: randomUUID() });
      return true;
    } catch (error) {
      if (reasonOf(error) !== "CONDITION_FAILED") throw error;
      // The commit changed nothing. Another delivery of the job produces the result.
      return false;
    }
  }
}

async function createRoomWithJobs(cluster, room) {
  await cluster.ask(cluster.rooms, "createRoom", { name: room, requestId: randomUUID() });
  const items = Array.from({ length: JOBS }, (_, index) => ({ body: Buffer.from(`${index + 1}`) }));
  await cluster.ask(cluster.queues, "sendItems", { parent: `${room}/queues/jobs`, items, requestId: randomUUID() });
}

const [roomName = "exactly-once"] = process.argv.slice(2);
const room = `rooms/${roomName}`;
const cluster = new Cluster(process.env.CONCLAVE_ADDRESS, process.env.CONCLAVE_TOKEN);
await createRoomWithJobs(cluster, room);
// The slow worker receives the first job and stalls until its lease has expired.
const slow = new Worker(cluster, room, { name: "slow", leaseSeconds: 1 });
const stalledJob = await slow.receive();
// The fast worker processes all jobs. One of its receives returns the redelivery of the first job.
const fast = new Worker(cluster, room, { name: "fast", leaseSeconds: 30 });
let committed = 0;
while (committed < JOBS) {
  if (await fast.process(await fast.receive())) committed += 1;
}
// The slow worker continues, and the cluster refuses its commit.
const isLateCommitApplied = await slow.process(stalledJob);
console.log(JSON.stringify({ committed, late_commit_applied: isLateCommitApplied }));
