/** Lets one of several workers lead at a time, and fences its writes. See README.md for how to run it. */
import { connect, type Leadership, op } from "etclite/client";

const id = crypto.randomUUID().slice(0, 8);
const etcd = (await connect()).namespace("examples/");

async function schedule(term: Leadership): Promise<void> {
  term.signal.addEventListener("abort", () => console.log(`${id} stops`));
  // A paused leader can be replaced without noticing in time, so the server checks the term of each write.
  const { succeeded } = await etcd.kv.txn().if(term.guard).then(op.put("schedule", id)).commit();
  if (succeeded) console.log(`${id} leads`);
}

await etcd.election("scheduler").lead(id, schedule, { ttlSeconds: 5 });
