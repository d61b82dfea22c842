/** Elects one of two workers, and fences the writes of a former leader. See README.md for how to run it. */
import { connect, type Leadership, op } from "etclite/client";

const client = await connect();
const etcd = client.namespace("examples/");
const election = etcd.election("scheduler");

/** A paused leader can be replaced without noticing in time, so the server checks the leadership of each write. */
async function schedule(worker: string, leadership: Leadership): Promise<void> {
  const { succeeded } = await etcd.kv.txn().if(leadership.guard).then(op.put("schedule", worker)).commit();
  console.log(succeeded ? `${worker} wrote the schedule` : `${worker} is no longer the leader`);
}

// `campaign` resolves once the candidate leads. If the leader crashes, the next one follows within the TTL.
const first = await election.campaign("worker-1", { ttlSeconds: 5 });
const standby = election.campaign("worker-2", { ttlSeconds: 5 });
console.log(`leader: ${(await election.leader())?.value}`);
await schedule("worker-1", first);

// Long-running work should stop on this signal. It aborts on resignation, and when the leadership is lost.
first.signal.addEventListener("abort", () => console.log("worker-1 stops"));
await first.resign();

const second = await standby;
console.log(`leader: ${(await election.leader())?.value}`);
await schedule("worker-1", first);
await schedule("worker-2", second);

await second.resign();
client.close();
