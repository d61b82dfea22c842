/**
 * Tests a database at its quota: rejected writes, the NOSPACE alarm, and etcd's documented recovery procedure
 * with and without the defragmentation step.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";

interface Status {
  readonly header: { readonly revision: string; readonly member_id: string };
  readonly dbSize: string;
  readonly dbSizeInUse: string;
  readonly dbSizeQuota: string;
  readonly errors?: readonly string[];
}

const full = /^Error: etcdserver: mvcc: database space exceeded$/;
const quota = 512 * 1024;

/** Processes start slowly on a loaded host. */
const slow = { timeout: 120_000 };

const dir = mkdtempSync(join(tmpdir(), "etclite-quota-"));
after(() => rmSync(dir, { recursive: true, force: true }));

describe("a member at its quota", () => {
  let member: ClusterMember;
  after(() => member?.kill());

  it("starts empty", slow, async () => {
    const flags = [`--quota-backend-bytes=${quota}`];
    member = (await Cluster.start({ dir: join(dir, "full"), size: 1, flags })).members[0]!;
  });

  const status = () => member.post<Status>("maintenance/status");

  it("does not grow past its quota and raises NOSPACE", slow, async () => {
    const value = "v".repeat(8_000);
    let count = 0;
    await assert.rejects(async () => {
      for (; count < 200; count++) await member.postPut(`key${count}`, value);
    }, full);
    assert.ok(count > 40, `${count} keys fit`);
    const { dbSize, dbSizeQuota, errors, header } = await status();
    assert.ok(Number(dbSize) <= quota + 64 * 1024, `${dbSize} bytes`);
    assert.equal(Number(dbSizeQuota), quota);
    assert.deepEqual(errors, [`memberID:${header.member_id} alarm:NOSPACE`]);
    await assert.rejects(member.post("lease/grant", { TTL: "100" }), full);
    const put = { request_put: { key: btoa("a"), value: btoa("b") } };
    await assert.rejects(member.post("kv/txn", { success: [put] }), full);
  });

  it("accepts writes once keys are deleted and compacted and the alarm is disarmed", slow, async () => {
    await member.post("kv/deleterange", { key: btoa("key"), range_end: btoa("kez") });
    const { header } = await status();
    await member.post("kv/compaction", { revision: header.revision, physical: true });
    const { dbSizeInUse } = await status();
    assert.ok(Number(dbSizeInUse) < quota / 2, `${dbSizeInUse} bytes in use`);
    await assert.rejects(member.postPut("a", "b"), full, "the alarm stays active until it is disarmed");
    const disarm = { action: "DEACTIVATE", memberID: header.member_id, alarm: "NOSPACE" };
    const { alarms } = await member.post<{ alarms: unknown[] }>("maintenance/alarm", disarm);
    assert.deepEqual(alarms, [{ memberID: header.member_id, alarm: "NOSPACE" }]);
    for (let i = 0; i < 20; i++) await member.postPut(`again${i}`, "v".repeat(8_000));
    assert.equal((await status()).errors, undefined);
  });
});

it("a member with --auto-compaction-near-quota accepts unlimited writes to one key", slow, async () => {
  const flags = [`--quota-backend-bytes=${quota}`, "--auto-compaction-near-quota"];
  await using cluster = await Cluster.start({ dir: join(dir, "near"), size: 1, flags });
  const member = cluster.members[0]!;
  // Write twice the quota faster than compaction can keep up, so that the alarm is raised and then clears
  // itself.
  for (let i = 0; i < 2 * 64; i++) {
    await eventually(
      "the next write is accepted",
      async () => {
        await member.postPut("key", `${i} ${"v".repeat(8_000)}`);
        return true;
      },
      despiteErrors,
    );
  }
  const { alarms } = await member.post<{ alarms?: unknown[] }>("maintenance/alarm", { action: "GET" });
  assert.deepEqual(alarms ?? [], []);
  assert.match(member.log(), /compacting because the database is near its quota/);
});

it("frees scattered deletions with etcd's procedure: compact, defragment and disarm", slow, async () => {
  // The sleeps keep the compaction running when the defragmentation is requested.
  const pace = ["--compaction-batch-limit=200", "--compaction-sleep-interval=20ms"];
  const flags = [`--quota-backend-bytes=${quota}`, ...pace];
  await using cluster = await Cluster.start({ dir: join(dir, "scattered"), size: 1, flags });
  const member = cluster.members[0]!;
  const forKeys = (from: number, step: number, operation: (key: string) => object) => {
    const success = Array.from({ length: 100 / step }, (_, i) => operation(btoa(`key${from + i * step}`)));
    return member.post("kv/txn", { success });
  };
  let count = 0;
  await assert.rejects(async () => {
    for (; ; count += 100) await forKeys(count, 1, (key) => ({ request_put: { key, value: btoa("v") } }));
  }, full);
  const defragmentedSize = async () => {
    await member.post("maintenance/defragment");
    return Number((await member.post<Status>("maintenance/status")).dbSize);
  };
  const before = await defragmentedSize();
  for (let from = 0; from < count; from += 100) {
    await forKeys(from, 2, (key) => ({ request_delete_range: { key } }));
  }
  const { header } = await member.post<Status>("maintenance/status");
  await member.post("kv/compaction", { revision: header.revision });
  const size = await defragmentedSize();
  assert.ok(size < 0.7 * before, `${size} of ${before} bytes are left`);
  await member.post("maintenance/alarm", {
    action: "DEACTIVATE",
    memberID: header.member_id,
    alarm: "NOSPACE",
  });
  await member.postPut("a", "b");
});
