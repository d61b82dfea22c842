/** Repairs copies of a member with one corrupt page each, and compares the results with a release's. */
import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { connect, type EtcdClient } from "../../../src/client/entry/client.ts";
import { sqliteDriver } from "../../../src/lib/runtime/sqlite/sqlite-driver.ts";
import { sealBucket } from "../../../src/storage/backend/sqlite/format/seal.ts";
import { databaseOf, overwriteBytes } from "../../framework/corrupt-files.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { Random } from "../../framework/random.ts";
import type { Build } from "../../framework/released.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { connectTimeoutMs } from "./host.ts";
import type { Upgrade } from "./upgrade.ts";

const pageBytes = 4096;
const writesPerStart = 250;
const keyCount = 400;

interface PageFault {
  readonly name: string;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

/** Tries about `faultsMax` of the possible faults. */
export async function compareSalvage(upgrade: Upgrade, seed: number, faultsMax: number): Promise<void> {
  const { released, current, dir, log } = upgrade;
  const random = new Random(seed);
  const { dataDir, earlier } = await agedMember(released, dir, random);

  const faults = [...pageFaults(readFileSync(databaseOf(dataDir)), earlier, random)];
  const tried = faults.filter(() => random.chance(faultsMax / faults.length));
  let repairedCount = 0;
  for (const fault of tried) {
    const expected = await repairCopy(released, dataDir, fault);
    const actual = await repairCopy(current, dataDir, fault);
    log(`${fault.name}: ${expected.output.trim()}`);

    assert.equal(actual.output, expected.output, `the reports differ after ${fault.name}`);
    assert.deepEqual(actual.rows, expected.rows, `the databases differ after ${fault.name}`);
    if (expected.output.includes('"source":"database"')) repairedCount++;
  }

  assert.ok(repairedCount > tried.length / 2, `only ${repairedCount} repairs have used the intact rows`);
  console.log(`  ${tried.length} of ${faults.length} faults, ${repairedCount} repaired from the intact rows`);
}

/**
 * Builds a stopped member with history, leases, long keys and large values, whose WAL lacks the first writes.
 * `earlier` has its database after each earlier stop.
 */
async function agedMember({ binary }: Build, dir: string, random: Random) {
  const serve = async (name: string, work: (client: EtcdClient, url: string) => Promise<unknown>) => {
    const server = await ServerProcess.ready({ binary, dir: join(dir, name) });
    try {
      await using client = await connect({ endpoints: server.url, connectTimeoutMs });
      await work(client, server.url);
    } finally {
      await server.stop();
    }
  };

  const snapshot = join(dir, "snapshot");
  await serve("first", async (client, url) => {
    await writeSome(client, random);
    await mustExec(binary, ["ctl", `--endpoints=${url}`, "snapshot", "save", snapshot]);
  });

  const dataDir = join(dir, "restored", "data");
  await mustExec(binary, ["utl", "snapshot", "restore", snapshot, `--data-dir=${dataDir}`]);

  const earlier: Buffer[] = [];
  for (const compacts of [false, true, false, true, false]) {
    earlier.push(readFileSync(databaseOf(dataDir)));
    await serve("restored", async (client, url) => {
      const revision = await writeSome(client, random);
      const compactRevision = String(revision - writesPerStart / 2);
      if (compacts)
        await mustExec(binary, ["ctl", `--endpoints=${url}`, "compaction", "--physical", compactRevision]);
    });
  }
  return { dataDir, earlier };
}

/** Resolves with the revision of the last put. */
async function writeSome(client: EtcdClient, random: Random): Promise<number> {
  const lease = await client.lease.grant(100_000);
  let revision = 0;
  for (let count = 0; count < writesPerStart; count++) {
    const number = random.below(random.chance(0.2) ? 4 : keyCount);
    const key = number % 20 === 19 ? `/long/${"k".repeat(400)}/${number}` : `/things/${number}/state`;
    const value = random.bytes(random.below(random.chance(0.05) ? 5000 : 200));

    if (random.chance(0.2)) await client.kv.delete(key);
    else revision = await client.kv.put(key, value, random.chance(0.2) ? { lease } : {});
  }
  return revision;
}

/** Yields every earlier version of each page, zeros, and garbage. */
function* pageFaults(database: Buffer, earlier: readonly Buffer[], random: Random): Generator<PageFault> {
  for (let offset = 0; offset < database.length; offset += pageBytes) {
    const page = `page ${offset / pageBytes + 1}`;
    const seen = [database.subarray(offset, offset + pageBytes)];
    for (const [stop, old] of earlier.entries()) {
      const bytes = old.subarray(offset, offset + pageBytes);
      if (bytes.length < pageBytes || seen.some((other) => other.equals(bytes))) continue;

      seen.push(bytes);
      yield { name: `${page} from stop ${stop}`, offset, bytes };
    }

    yield { name: `zeros in ${page}`, offset, bytes: new Uint8Array(pageBytes) };
    yield { name: `garbage in ${page}`, offset, bytes: random.bytes(pageBytes) };
  }
}

/** Both versions use the same path, because errors name it. The advice after an error may differ. */
async function repairCopy({ binary }: Build, dataDir: string, { offset, bytes }: PageFault) {
  const copy = join(dirname(dataDir), "copy");
  rmSync(copy, { recursive: true, force: true });
  cpSync(dataDir, copy, { recursive: true });
  overwriteBytes(databaseOf(copy), offset, bytes);

  const args = ["utl", "repair", `--data-dir=${copy}`, "--write-out=json"];
  const { status, stdout, stderr } = await exec(binary, args);
  const error = stderr.replace(/\. Pass .*/, "");
  const output = `status ${status}: ${stdout.replace(/lost-\w+/, "lost-TIME")}${error}`;
  return { output, rows: status === 0 ? await rowsOf(databaseOf(copy)) : undefined };
}

/** Omits the seal, which describes the file. A row of `log` has the checksum of a large value. */
async function rowsOf(database: string): Promise<Record<string, unknown[]>> {
  const queries = {
    state: "SELECT * FROM state",
    log: "SELECT seq, hex(record) FROM log",
    cur: "SELECT hex(key), hex(record) FROM cur",
    tombstone: "SELECT hex(key), hex(record) FROM tombstone",
    milestone: "SELECT hex(key), seq, hex(record) FROM milestone",
    leased: "SELECT hex(lease), hex(key) FROM leased",
    tail: "SELECT hex(stem.key), hex(tail.key) FROM stem JOIN tail USING (seq) ORDER BY 1",
    meta: `SELECT bucket, hex(key), hex(value) FROM meta WHERE bucket != '${sealBucket}'`,
  };

  const connection = (await sqliteDriver()).open(database, { readOnly: false });
  try {
    return Object.fromEntries(
      Object.entries(queries).map(([name, sql]) => [name, connection.prepare(sql).all()]),
    );
  } finally {
    connection.close();
  }
}
