import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { readCatalog } from "../catalog.ts";
import { type BackupKeys, generateKeyFile } from "../keys.ts";
import type { BackupTarget } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import { keysFrom } from "../testing/test-keys.ts";
import type { BackupSettings } from "./dependencies.ts";
import { TestMember } from "./testing/test-member.ts";

const [textA, textB] = [await generateKeyFile(), await generateKeyFile()];
const [a, b, rotated] = [await keysFrom(textA), await keysFrom(textB), await keysFrom(textB, textA)];

/** Restarts the writer with `keys`, writes, and returns when the backup is current or has failed. */
async function lead(member: TestMember, keys: BackupKeys | undefined, changes: Partial<BackupSettings> = {}) {
  member.keys = keys;
  await member.elect();
  await member.write(3);
  await member.startWriter(changes);
  const failures = () => member.logger.lines.filter(({ level }) => level === "error").length;
  const before = failures();
  const isCurrent = async () =>
    member.writer.progress?.waitingEntries === 0 &&
    (await snapshotKeys(member.target)).at(-1) === keys?.ids[0];
  for (let steps = 0; failures() === before && !(await isCurrent()); steps++) {
    assert.ok(steps < 2000, JSON.stringify(member.logger.lines));
    await member.advance(500);
    // Key agreement runs on the thread pool, which the fake clock does not wait for.
    await crypto.subtle.digest("SHA-256", new Uint8Array(1024));
    await nextIteration();
  }
  await member.writer.stop();
}

/** The key of each snapshot, oldest first. */
async function snapshotKeys(target: BackupTarget): Promise<(string | undefined)[]> {
  const { timelines } = await readCatalog(target);
  return [...timelines.values()].flatMap(({ info, snapshots }) => snapshots.map(() => info?.keyId));
}

describe("BackupWriter with keys", () => {
  it("takes a snapshot when the first key changes, and keeps every recovery point", async () => {
    const target = new MemoryTarget();
    const member = await TestMember.start(target);
    for (const keys of [undefined, a, a, rotated, b]) await lead(member, keys);
    assert.deepEqual(await snapshotKeys(target), [undefined, a.ids[0], b.ids[0]]);
    assert.deepEqual(await member.chains(), [[4, 20]]);
  });

  it("writes no plaintext to an empty target if a peer has a key", async () => {
    const target = new MemoryTarget();
    const [member, peer] = [await TestMember.start(target), await TestMember.start(new MemoryTarget())];
    await lead(peer, a);
    member.peers = [peer];
    await lead(member, undefined);
    assert.deepEqual([...target.files.keys()], []);
    await lead(member, a);
    assert.deepEqual(await snapshotKeys(target), [a.ids[0]]);
  });

  it("uploads nothing without the key of its history, and continues once it has the key", async () => {
    const target = new MemoryTarget();
    const member = await TestMember.start(target);
    await lead(member, a);
    const names = [...target.files.keys()];
    await lead(member, undefined);
    // As after a revision bump.
    const { positionText } = member;
    member.positionText = "";
    await lead(member, undefined);
    member.positionText = positionText;
    await lead(member, b);
    assert.deepEqual([...target.files.keys()], names);
    await lead(member, rotated);
    assert.deepEqual(await member.chains(), [[4, 20]]);
  });
});
