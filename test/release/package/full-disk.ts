/** An embedded store on Node, on a real file system that another file fills. Requires root on Linux. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { SmallDisk } from "../../framework/cluster/small-disk.ts";
import { exec } from "../../framework/exec.ts";
import type { Report } from "../../framework/report.ts";
import { fetchBinary, node } from "../../framework/runtimes.ts";

/** Large enough for the largest reserve. The image is sparse. */
const diskBytes = 1200 * 1024 * 1024;

/** Keys without values need the most space for their deletion. */
const stores = [
  { keys: 1_000, valueBytes: 256, restarts: false },
  { keys: 9_000, valueBytes: 0, restarts: true },
  { keys: 60_000, valueBytes: 0, restarts: false },
  { keys: 1_000, valueBytes: 80_000, restarts: true },
];

const application = `
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, rmSync, statfsSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd } from "etclite";

const { disk, keys, valueBytes, restarts } = JSON.parse(process.argv[2]);
const MiB = 1024 * 1024;
const dataDir = disk + "/data";
const ballast = disk + "/ballast";
const reserveBytes = () => statSync(dataDir + "/member/snap/etclite/reserve", { throwIfNoEntry: false })?.size ?? 0;
const until = async (holds) => {
  while (!(await holds())) await sleep(50);
};

let etcd = await Etcd.start({ dataDir });
// A compaction would keep freeing the versions of a single key.
let probes = 0;
const canPut = () => etcd.client.kv.put("probe" + probes++, "v".repeat(20_000)).then(() => true, (error) => {
  assert.match(error.message, /space|full/);
  return false;
});

// The data arrives after the first reserve, which therefore has to grow.
await until(() => reserveBytes() > 0);
let count = 0;
await Promise.all(Array.from({ length: 100 }, async () => {
  while (count < keys) await etcd.client.kv.put("k/" + String(count++).padStart(28, "0"), "v".repeat(valueBytes));
}));
const databaseBytesMin = keys * (120 + valueBytes);
await until(() => reserveBytes() >= Math.min(64 * MiB, 4 * databaseBytesMin));

const dirMiB = parseInt(execFileSync("du", ["-sk", dataDir])) / 1024;
console.log("directory", dirMiB.toFixed(1), "MiB, reserve", reserveBytes() / MiB, "MiB");
if (databaseBytesMin < MiB / 2) assert.ok(dirMiB <= 8);

const { bavail, bsize } = statfsSync(disk);
execFileSync("fallocate", ["-l", String(bavail * bsize - 64 * MiB), ballast]);
assert.throws(() => {
  for (;;) appendFileSync(ballast, Buffer.alloc(4096));
}, { code: "ENOSPC" });

// The application uses up all that the store still accepts.
while (await canPut());
if (restarts) {
  await etcd.close();
  etcd = await Etcd.start({ dataDir });
}

assert.equal(await etcd.client.kv.delete("k/", { prefix: true }), keys);

// A physical compaction responds once the deletion and the compaction are both in the database.
const { revision } = await etcd.client.kv.page("k/", { prefix: true });
const body = JSON.stringify({ revision, physical: true });
const compaction = await etcd.fetch(new Request("http://localhost/v3/kv/compaction", { method: "POST", body }));
assert.equal(compaction.status, 200, await compaction.text());

rmSync(ballast);
await until(canPut);
assert.deepEqual(await etcd.client.kv.list("k/"), []);
await etcd.close();
`;

/** `dir` has the package installed. */
export async function checkFullDisk(dir: string, report: Report): Promise<void> {
  const canMount = process.platform === "linux" && process.getuid?.() === 0;
  if (!canMount) {
    report.skipped("an embedded store on a full disk", "mounting needs root on Linux");
    return;
  }

  writeFileSync(join(dir, "full-disk.js"), application);
  for (const store of stores) {
    const name = `an embedded store deletes ${store.keys} keys with values of ${store.valueBytes} bytes on a full disk`;
    await report.check(
      name,
      async () => {
        const mountPoint = join(dir, "disk");
        const disk = await SmallDisk.mount(mountPoint, diskBytes, "ext4");
        try {
          const args = ["full-disk.js", JSON.stringify({ ...store, disk: mountPoint })];
          const { status, stdout, stderr } = await exec(await fetchBinary(node), args, {
            cwd: dir,
            timeoutMs: 120_000,
          });
          assert.equal(status, 0, stdout + stderr);
          console.log(`  ${stdout.trim()}`);
        } finally {
          await disk.discard();
        }
      },
      180_000,
    );
  }
}
