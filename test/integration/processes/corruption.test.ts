/**
 * Tests that each of the three corruption checks detects a member whose database was modified offline with
 * valid checksums.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { sqliteDriver } from "../../../src/runtime/sqlite/sqlite-driver.ts";
import { rewriteRow } from "../../../src/storage/backend/testing/edit-rows.ts";
import { Cluster, flagsOf, leaderOf } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { databaseOf } from "../../framework/corrupt-files.ts";

interface AlarmResponse {
  readonly alarms?: readonly { readonly memberID: string; readonly alarm: string }[];
}

const alarmsOf = async (member: ClusterMember) =>
  (await member.post<AlarmResponse>("maintenance/alarm", { action: "GET" })).alarms ?? [];

/** Changes a key's value directly in the database. The member must be stopped. */
async function alter(member: ClusterMember, key: string): Promise<void> {
  const db = (await sqliteDriver()).open(databaseOf(member.dataDir), { readOnly: false });
  try {
    rewriteRow(db, "log", key, { value: new TextEncoder().encode("altered") });
  } finally {
    db.close();
  }
}

const quick = ["--heartbeat-interval=50", "--election-timeout=500"];
const compactHashes = [...quick, "--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=300ms"];

/** Processes start slowly on a loaded host. */
const slow = { timeout: 120_000 };

describe("a member with altered data", () => {
  let dir = "";
  let members: ClusterMember[] = [];
  let altered: ClusterMember;
  let alteredId = "";
  after(async () => {
    await Promise.all(members.map((member) => member.kill()));
    rmSync(dir, { recursive: true, force: true });
  });

  it("starts in a three-member cluster", slow, async () => {
    dir = mkdtempSync(join(tmpdir(), "etclite-corruption-"));
    ({ members } = await Cluster.start({ dir, size: 3, flags: compactHashes }));
    for (let i = 0; i < 10; i++) await members[0]!.postPut(`key${i}`, "value");
    const leader = await leaderOf(members);
    altered = members.find((member) => member !== leader)!;
    const status = await altered.post<{ header: { member_id: string } }>("maintenance/status");
    alteredId = status.header.member_id;
    await altered.stop();
    await alter(altered, "key3");
  });

  it("does not start with InitialCorruptCheck", slow, async () => {
    altered.start(flagsOf(members, [...quick, "--feature-gates=InitialCorruptCheck=true"]));
    assert.equal(await altered.exited, 1);
    const id = BigInt(alteredId).toString(16);
    assert.match(altered.log(), /"found different hash values from remote peer"/);
    assert.match(altered.log(), new RegExp(`"error":"${id} found data inconsistency with peers"`));
  });

  it("is identified by CompactHashCheck after a compaction", slow, async () => {
    altered.start(flagsOf(members, compactHashes));
    await altered.ready();
    assert.deepEqual(await alarmsOf(altered), []);
    const compact = async () => {
      const { header } = await members[0]!.post<{ header: { revision: string } }>("kv/put", {
        key: btoa("a"),
      });
      await members[0]!.post("kv/compaction", { revision: header.revision, physical: true });
    };
    await compact();
    await eventually(
      "CORRUPT is raised for that member",
      async () => {
        const [found] = await alarmsOf(members[0]!);
        if (found?.memberID !== undefined) return true;
        // Two hashes give no majority. This happens on a loaded host when the third member has not compacted
        // yet.
        if (found) {
          await members[0]!.post("maintenance/alarm", { action: "DEACTIVATE", alarm: "CORRUPT" });
          await compact();
        }
        return false;
      },
      despiteErrors,
    );
    const raised = [{ memberID: alteredId, alarm: "CORRUPT" }];
    for (const member of members) assert.deepEqual(await alarmsOf(member), raised);
  });

  it("blocks writes but not reads until the alarm is disarmed", slow, async () => {
    for (const member of members) {
      await assert.rejects(member.postPut("key1", "again"), /^Error: etcdserver: corrupt cluster$/);
    }
    const rejected = /^Error: etcdserver: corrupt cluster$/;
    const [member] = members as [ClusterMember];
    await assert.rejects(member.post("kv/deleterange", { key: btoa("key1") }), rejected);
    await assert.rejects(member.post("kv/compaction", { revision: "3" }), rejected);
    await assert.rejects(member.post("lease/grant", { TTL: "100" }), rejected);
    await assert.rejects(member.post("lease/revoke", { ID: "1" }), rejected);
    const { kvs } = await member.post<{ kvs: { value: string }[] }>("kv/range", { key: btoa("key1") });
    assert.equal(kvs[0]?.value, btoa("value"));
    // The next check raises the alarm again, which on a slow host can happen before the write.
    const disarm = { action: "DEACTIVATE", memberID: alteredId, alarm: "CORRUPT" };
    await eventually(
      "a write is accepted after the alarm is disarmed",
      async () => {
        await member.post("maintenance/alarm", disarm);
        return member.postPut("key1", "again").then(
          () => true,
          (error: Error) => {
            assert.match(error.message, /^etcdserver: corrupt cluster$/);
            return false;
          },
        );
      },
      despiteErrors,
    );
  });

  it("is detected by --corrupt-check-time when it is the leader and runs the check", slow, async () => {
    await Promise.all(members.map((member) => member.stop()));
    for (const member of members)
      member.start(flagsOf(members, member === altered ? [...quick, "--corrupt-check-time=300ms"] : quick));
    const [healthy] = members.filter((member) => member !== altered) as [ClusterMember];
    await eventually(
      "all alarms are cleared and the altered member is the leader",
      async () => {
        await healthy.post("maintenance/alarm", { action: "DEACTIVATE", memberID: "0", alarm: "CORRUPT" });
        await healthy.post("maintenance/alarm", {
          action: "DEACTIVATE",
          memberID: alteredId,
          alarm: "CORRUPT",
        });
        const leader = await leaderOf(members);
        if (leader !== altered) await leader.post("maintenance/transfer-leadership", { targetID: alteredId });
        return leader === altered;
      },
      despiteErrors,
    );
    await eventually(
      "CORRUPT is raised for it",
      async () => (await alarmsOf(healthy)).some(({ memberID }) => memberID === alteredId),
      despiteErrors,
    );
    assert.deepEqual(await alarmsOf(healthy), [{ memberID: alteredId, alarm: "CORRUPT" }]);
  });

  it("is detected by --corrupt-check-time under any leader", slow, async () => {
    await Promise.all(members.map((member) => member.stop()));
    for (const member of members) member.start(flagsOf(members, [...quick, "--corrupt-check-time=300ms"]));
    // Do not wait for all members to be healthy: one that starts late may find the alarm already raised.
    await eventually(
      "CORRUPT is raised",
      async () => (await alarmsOf(members[0]!)).some(({ alarm }) => alarm === "CORRUPT"),
      despiteErrors,
    );
    await eventually(
      "the check logs the mismatch",
      () => members.some((member) => member.log().includes("same compact revision then hashes must match")),
      despiteErrors,
    );
  });
});
