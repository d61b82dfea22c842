import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EntryType } from "../codec/raftpb/entry.ts";
import type { RaftIndex, Revision, Term } from "../lib/ids.ts";
import { listErrorsOf, readCatalog } from "./catalog.ts";
import { EncryptedTarget } from "./encrypted-target.ts";
import { EntriesWriter } from "./entries-file.ts";
import { generateKeyFile } from "./keys.ts";
import { type Goal, planRestore } from "./plan-restore.ts";
import { forEachEntry } from "./read-files.ts";
import { BackupTargetError } from "./target.ts";
import { beginMs, link, TestBackup } from "./testing/test-backup.ts";
import { keysFrom } from "./testing/test-keys.ts";

const revision = (value: number): Goal => ({ revision: value as Revision });
const time = (seconds: number): Goal => ({ atMs: beginMs + seconds * 1000 });
const year = 365 * 86_400;

describe("the catalog", () => {
  it("ignores other files", async () => {
    const backup = new TestBackup();
    await backup.target.create("notes/read.me", [], 0);
    assert.deepEqual(await backup.chains(), []);
    await assert.rejects(backup.plan({}), /no snapshot/);
  });

  it("joins timelines that continue each other", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-30");
    const second = backup.timeline({ parent: link(first, 30) }, "entries 31-40", "snapshot 35");
    backup.timeline({ parent: link(second, 40) }, "entries 41-50");
    assert.deepEqual(await backup.chains(), ["10-50"]);
    assert.deepEqual(await backup.chains(second), ["10-40"]);
    for (const goal of [{}, revision(350), time(35), time(1000)])
      assert.equal(await backup.plan(goal), "35 31-40 41-50");
    for (const goal of [revision(100), revision(340), time(34)]) {
      assert.equal(await backup.plan(goal), "10 11-20 21-30 31-40 41-50");
    }
  });

  it("recognizes the last upload of a deposed leader as part of the same history", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-30", "snapshot 25");
    const second = backup.timeline({ parent: link(first, 20) }, "entries 21-24", "entries 25-28");
    assert.deepEqual(await backup.chains(), ["10-30"]);
    assert.equal(await backup.plan({}, second), "10 11-20 21-24 25-28");
    backup.timeline({ parent: link(second, 28) }, "entries 29-40");
    assert.deepEqual(await backup.chains(), ["10-40"]);
  });

  it("recognizes that upload with a key although it is not encrypted, and names a key that prevents the comparison", async () => {
    const keys = await keysFrom(await generateKeyFile());
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-30");
    const second = backup.timeline({ parent: link(first, 20), keyId: keys.ids[0] }, "entries 21-40");
    const target = new EncryptedTarget(backup.target, keys);
    for (const { name, bytes } of await backup.target.list(`${second}/entries-`)) {
      const content = backup.target.files.get(name)!;
      await target.remove(name);
      await target.create(name, [content], bytes);
    }
    assert.equal(planRestore((await readCatalog(target)).histories, {}).chain.to.index, 40);
    const { histories } = await readCatalog(new EncryptedTarget(backup.target, undefined));
    assert.throws(() => planRestore(histories, {}), new RegExp(`encrypted with key ${keys.ids[0]}`));
  });

  it("never chooses between unrelated servers, whatever their cluster IDs, positions and times are", async () => {
    for (const other of [
      ["snapshot 15", "entries 16-40"],
      ["snapshot 21", "entries 22-30"],
      ["snapshot 900"],
      ["snapshot 1 @900"],
    ]) {
      const backup = new TestBackup();
      const first = backup.timeline({}, "snapshot 10", "entries 11-20");
      backup.timeline({ log: "b" }, ...other);
      for (const goal of [{}, time(1000)]) {
        await assert.rejects(
          backup.plan(goal),
          new RegExp(`2 separate histories: choose .*--timeline ${first} \\(m\\)`),
        );
      }
      assert.equal(await backup.plan({}, first), "10 11-20");
      // Only one history holds these.
      for (const goal of [revision(120), time(12)]) assert.equal(await backup.plan(goal), "10 11-20");
    }
  });

  it("separates copies of one data directory by their entries", async () => {
    const backup = new TestBackup();
    const image = backup.timeline({}, "snapshot 10", "entries 11-20", "entries 21-22");
    backup.timeline({ parent: link(image, 20), log: "b" }, "entries 21-30");
    assert.deepEqual(await backup.chains(), ["10-22", "10-30"]);
    for (const goal of [{}, revision(210)]) await assert.rejects(backup.plan(goal), /separate histories/);
    for (const goal of [revision(150), revision(250)]) assert.match(await backup.plan(goal), /^10 11-20 /);
  });

  it("prefers a restored cluster to its source, unless the source has continued", async () => {
    for (const later of [[], ["entries 21-22"]]) {
      const backup = new TestBackup();
      const source = backup.timeline({}, "snapshot 10", "entries 11-20", ...later);
      backup.timeline(
        { generation: { id: "b", replaces: [link(source, 20)] }, log: "b" },
        "snapshot 16 @100",
      );
      if (later.length === 0) assert.equal(await backup.plan({}), "16");
      else await assert.rejects(backup.plan({}), /separate histories/);
      assert.match(await backup.plan(time(15)), /^10 11-20/);
    }
  });

  it("does not restore a later cluster for an earlier time because its clock was not set", async () => {
    const backup = new TestBackup();
    const source = backup.timeline({}, "snapshot 10", "entries 11-20");
    backup.timeline(
      { generation: { id: "b", replaces: [link(source, 20)] }, log: "b" },
      `snapshot 21 @${-year}`,
    );
    assert.equal(await backup.plan({}), "21");
    await assert.rejects(backup.plan(time(15)), /separate histories/);
  });

  it("orders by log position when the clock was wrong", async () => {
    for (const wrong of [year, -year]) {
      const backup = new TestBackup();
      const first = backup.timeline({}, "snapshot 10", "entries 11-20");
      const jump = [`entries 21-30 @${wrong}`, `snapshot 30 @${wrong}`];
      backup.timeline({ parent: link(first, 20) }, ...jump, "entries 31-40", "entries 41-50");
      assert.deepEqual(await backup.chains(), ["10-50"]);
      assert.equal(await backup.plan({}), "30 31-40 41-50");
      const anchorAt = async (seconds: number) =>
        planRestore(await backup.histories(), time(seconds)).anchorIndex;
      assert.deepEqual([await anchorAt(15), await anchorAt(50)], [10, 50]);
    }
  });

  it("distinguishes lost files from a gap that the writer recorded", async () => {
    const backup = new TestBackup();
    const files = [
      "entries 1-5",
      "snapshot 10",
      "entries 11-20",
      "entries 25-40",
      "snapshot 40",
      "entries 41-45",
    ];
    const first = backup.timeline({}, ...files);
    backup.timeline({ parent: link(first, 45), followsGap: true }, "entries 55-60", "snapshot 60");
    assert.deepEqual(await backup.chains(), ["10-20 40-45 60-60"]);
    const { holes } = (await backup.histories())[0]!;
    assert.deepEqual(
      holes.map(({ firstIndex, lastIndex }) => [firstIndex, lastIndex]),
      [[21, 24]],
    );
    await assert.rejects(
      backup.plan(time(30)),
      /no recovery points between \S+12:00:20\.000Z and \S+12:00:40\.000Z/,
    );
    await assert.rejects(backup.plan(time(9)), /starts at 2026-12-23T12:00:10\.000Z/);
    await assert.rejects(backup.plan(revision(300)), /100 to 200, 400 to 450, 600 to 600/);
    assert.equal(await backup.plan(time(70)), "60");
  });

  it("does not need a parent that retention has deleted", async () => {
    const backup = new TestBackup();
    backup.timeline(
      { parent: link("20200101T000000Z-00000001", 20) },
      "entries 21-30",
      "snapshot 30",
      "entries 31-40",
    );
    assert.deepEqual(await backup.chains(), ["30-40"]);
  });

  it("bridges corrupt metadata with the copy in the child", async () => {
    for (const text of ["", '{"version": 1,', '{"version": 2}', "null"]) {
      const backup = new TestBackup();
      const grandparent = link(backup.timeline({}, "snapshot 10", "entries 11-20"), 20);
      const middle = backup.timeline({ parent: grandparent }, "entries 21-30");
      backup.timeline({ parent: link(middle, 30), grandparent }, "entries 31-40");
      backup.target.files.set(`${middle}/timeline.json`, new TextEncoder().encode(text));
      assert.deepEqual(await backup.chains(), ["10-40"]);
      assert.match(
        (await readCatalog(backup.target)).timelines.get(middle)!.infoError!,
        /timeline\.json: .* corrupt/,
      );
    }
  });

  it("keeps one history when a complete timeline was deleted", async () => {
    const backup = new TestBackup();
    const grandparent = link(backup.timeline({}, "snapshot 10", "entries 11-20"), 20);
    backup.timeline(
      { parent: link("20200101T000000Z-00000001", 30), grandparent },
      "entries 31-40",
      "snapshot 40",
    );
    assert.deepEqual(await backup.chains(), ["10-20 40-40"]);
  });

  it("attaches a last timeline without metadata to the only timeline that it can continue", async () => {
    const backup = new TestBackup();
    const first = backup.timeline({}, "snapshot 10", "entries 11-20");
    backup.target.files.delete(
      `${backup.timeline({ parent: link(first, 20) }, "entries 21-30")}/timeline.json`,
    );
    assert.equal(await backup.plan({}), "10 11-20 21-30");
    backup.timeline({ log: "b" }, "snapshot 10", "entries 11-25");
    assert.deepEqual(await backup.chains(), ["", "10-20", "10-25"]);
  });

  it("does not present an earlier history as the latest when the later one has lost its snapshot", async () => {
    const backup = new TestBackup();
    const source = backup.timeline({}, "snapshot 10", "entries 11-20");
    backup.timeline({ generation: { id: "b", replaces: [link(source, 20)] }, log: "b" }, "entries 22-30");
    await assert.rejects(backup.plan({}), /has later entries and no snapshot; --to-revision 200 restores/);
    assert.equal(await backup.plan({}, source), "10 11-20");
    assert.equal(await backup.plan(time(15)), "10 11-20");
  });

  it("reports a listing that fails halfway, and fails if the target is unreachable", async () => {
    const backup = new TestBackup();
    const { target } = backup;
    backup.timeline({}, "snapshot 10", "entries 11-20");
    target.scan = async function* (prefix) {
      yield (await target.list(prefix)).slice(0, 2);
      throw new BackupTargetError("connection reset");
    };
    assert.deepEqual(listErrorsOf((await readCatalog(target)).timelines.values()), ["connection reset"]);
    target.has = () => Promise.reject(new BackupTargetError("unreachable"));
    await assert.rejects(readCatalog(target), /unreachable/);
  });

  it("verifies a large entries file across event-loop iterations, wherever its chunks end", async () => {
    const writer = new EntriesWriter();
    const index = 1 as RaftIndex;
    writer.addEntry({ type: EntryType.normal, term: 1 as Term, index, data: new Uint8Array(4 << 20) });
    writer.addRecoveryPoint({ index, revision: 1 as Revision, atMs: 0 });
    const bytes = Buffer.concat(writer.finish().chunks);
    const { target } = new TestBackup();
    // The last boundary is inside the checksum.
    const ends = [1 << 20, 2 << 20, 3 << 20, bytes.length - 2, bytes.length];
    target.read = async function* () {
      for (const [at, end] of ends.entries()) yield bytes.subarray(ends[at - 1] ?? 0, end);
    };
    const order: string[] = [];
    setImmediate(() => order.push("other work"));
    await forEachEntry(target, "file", {}, () => order.push("entry"));
    assert.deepEqual(order, ["other work", "entry"]);
    bytes[2 << 20] = 1;
    await assert.rejects(
      forEachEntry(target, "file", {}, () => {}),
      /checksum does not match/,
    );
  });

  it("keeps a summary instead of the files, and seeks into it", async () => {
    const backup = new TestBackup();
    const files = Array.from({ length: 2500 }, (_, at) => `entries ${at + 2}-${at + 2}`);
    backup.timeline({}, "snapshot 1", "snapshot 2499", ...files);
    const { segments } = (await backup.histories())[0]!;
    assert.deepEqual(
      segments.map(({ files, recent }) => [files, recent.length]),
      [[2500, 32]],
    );
    assert.equal(await backup.plan({}), "2499 2500-2500 2501-2501");
  });
});
