/**
 * Processes of two versions replace the TTLs of the same keys in one store. The released one grants and
 * revokes its leases itself, and the current one lets its holder do that if the holder can.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { StoreProcess } from "../../../src/embed/testing/store-process.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { projectOf } from "../../framework/npm-package.ts";
import { scratchDir } from "../../framework/scratch.ts";

const keys = ["a", "b", "c"];

/** The TTLs differ by a second, so that the processes often choose the same lease ID. */
const replaceTtls = `
  const keys = ${JSON.stringify(keys)};
  const caller = async (key) => {
    for (let count = 0; count < 150; count++) {
      const ttlSeconds = 600 + (count % 3);
      const call = { timeoutMs: 100_000 };
      if (kv.expire && count % 2 === 0) {
        if (!(await kv.expire(key, ttlSeconds, call))) throw new Error(key + " was deleted");
      } else {
        await kv.put(key, "v", { ttlSeconds, ...call });
      }
      if (kv.ttl && !((await kv.ttl(key, call)) > 400)) throw new Error(key + " has lost its TTL");
    }
  };
  await Promise.all(keys.map(caller));`;

const countLeases = `
  const [path, request, response] = ["/etcdserverpb.Lease/LeaseLeases", "LeaseLeasesRequest", "LeaseLeasesResponse"];
  return (await client.raw.unary({ kind: "unary", path, request, response }, {})).leases.length;`;

/** Rejects if a key is lost or revived, or if leases accumulate. */
export async function shareExpiringKeys(releasedTarball: string, currentTarball: string): Promise<void> {
  const [released, current] = await Promise.all([projectOf(releasedTarball), projectOf(currentTarball)]);

  for (const holderProject of [released, current]) {
    const dataDir = join(scratchDir("shared-expiry"), "data");
    const start = (project: string) => {
      const env = {
        ETCLITE_MAIN: join(project, "node_modules", "etclite", "dist", "npm", "cmd", "package-main.js"),
      };
      return StoreProcess.start({ dataDir }, { env });
    };
    await using holder = await start(holderProject);
    await using releasedGuest = await start(released);
    await using currentGuest = await start(current);

    await checkNotRevived(releasedGuest, currentGuest);

    for (const key of keys) await holder.run(`await kv.put("${key}", "v")`);
    const created = await createRevisionsIn(holder);
    await Promise.all([holder, releasedGuest, currentGuest].map((process) => process.run(replaceTtls)));
    await eventually("one lease per key", async () => (await holder.run(countLeases)) === keys.length);

    await holder.kill();
    await Promise.all([releasedGuest, currentGuest].map((process) => process.run(replaceTtls)));
    assert.deepEqual(await createRevisionsIn(currentGuest), created, "a key was deleted and put again");
  }
}

const createRevisionsIn = (process: StoreProcess) =>
  process.run('return (await kv.list("")).map(({ createRevision }) => createRevision)');

async function checkNotRevived(writer: StoreProcess, current: StoreProcess): Promise<void> {
  await writer.run('await kv.put("token", "v", { ttlSeconds: 2 })');

  const wasRevived = await current.run(`
    while ((await kv.ttl("token")) !== undefined);
    return kv.expire("token", 600);`);
  assert.equal(wasRevived, false);
  await eventually("the token is deleted", async () => (await current.run('return kv.count("")')) === 0);
}
