import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ConfChange } from "../../../codec/conf-change.ts";
import { encodeConfChange } from "../../../codec/conf-change-wire.ts";
import { encodeLogMetadata } from "../../../codec/log-metadata.ts";
import { encodeRaftRequest } from "../../../codec/raft-internal.ts";
import { type ConfState, type Entry, EntryType, emptyConfState } from "../../../codec/raftpb/entry.ts";
import { noBytes } from "../../../lib/bytes.ts";
import type { ClusterId, MemberId, RaftIndex, Revision, Term } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { ConfChangeType } from "../../../state/membership/cluster.ts";
import { confStateKey, confStateToJson, metaBucket } from "../../../state/membership/conf-state-row.ts";
import { requestKinds } from "../../../state/requests/all-kinds.ts";
import { trustKinds } from "../../../state/requests/auth/trust.ts";
import { frameHeaderBytes } from "../../../storage/wal/format.ts";
import { ignoringSink, type SalvageSink, scanWal, type WalFiles } from "../../../storage/wal/salvage.ts";
import { savedBytesMin } from "../../../storage/wal/save-tail.ts";
import { segmentName } from "../../../storage/wal/segment-name.ts";
import {
  entry,
  frameStarts,
  hardState,
  logDir,
  SmallLog,
  smallSegments,
  snapshotAt,
} from "../../../storage/wal/testing/small-log.ts";
import { truncateWal } from "../../../storage/wal/truncate.ts";
import { indexAfterBump } from "../revision-bump.ts";
import type { StoredState } from "./stored-state.ts";
import { readWalTail, type WalTail } from "./wal-tail.ts";

const localId = 7n as MemberId;
const peerId = 8n as MemberId;
const alone: ConfState = { ...emptyConfState, voters: [localId] };
const metadata = encodeLogMetadata({ nodeId: localId, clusterId: 1n as ClusterId });

type Content = Pick<Entry, "type" | "data">;

function request(field: number, bytes = noBytes): Content {
  const header = { id: 1n, username: "", authRevision: 0 };
  return { type: EntryType.normal, data: encodeRaftRequest(header, field, bytes) };
}

const put = request(requestKinds.put.field, new Uint8Array(600).fill(1));

function confChange(type: ConfChange["type"]): Content {
  const data = encodeConfChange({ id: 1n, type, nodeId: peerId, context: encodeUtf8("{}") });
  return { type: EntryType.confChange, data };
}

function databaseAt(index: number, confState = alone, term = 1): StoredState {
  const row = { key: confStateKey, value: encodeUtf8(confStateToJson(confState)) };
  return {
    position: { appliedIndex: index as RaftIndex, appliedTerm: term as Term, revision: 1 as Revision },
    meta: (bucket) => (bucket === metaBucket ? [row] : []),
  };
}

/** A WAL with one frame for each entry, and five or six entries in a segment. */
class Wal extends SmallLog {
  #lastIndex = 0;
  /** The segment and the offset of each frame that was saved. */
  readonly #frames: { readonly path: string; readonly offset: number }[] = [];

  static async with(count: number, replaced: Readonly<Record<number, Content>> = {}): Promise<Wal> {
    const wal = new Wal();
    await wal.open(0, { ...smallSegments, metadata });
    for (let index = 1; index <= count; index++) await wal.add(replaced[index] ?? put);
    return wal;
  }

  get walFiles(): WalFiles {
    return { disk: this.disk, dir: logDir, clock: this.clock };
  }

  get segments(): string[] {
    return this.disk.paths().filter((path) => path.endsWith(".wal"));
  }

  /** Without `content`, the frame has only a hard state. */
  async add(content: Content | undefined, term = 1, vote = localId): Promise<void> {
    const commit = this.#lastIndex;
    if (content) this.#lastIndex++;

    const entries = content ? [{ ...content, term: term as Term, index: this.#lastIndex as RaftIndex }] : [];
    await this.save({ entries, hardState: hardState(term, vote, commit) });

    const path = this.segments.at(-1)!;
    this.#frames.push({ path, offset: frameStarts(this.disk.contentOf(path)).at(-1)! });
  }

  /** The first frame that was saved has the number 1. */
  corrupt(frameNumber: number): void {
    const { path, offset } = this.#frames[frameNumber - 1]!;
    const content = this.disk.contentOf(path);
    content[offset + frameHeaderBytes]! ^= 1;
    this.disk.put(path, content);
  }

  tailAfter(database: StoredState): Promise<WalTail | undefined> {
    return readWalTail(this.walFiles, database);
  }
}

const indexesOf = (entries: readonly Entry[]) => entries.map(({ index }) => index);

describe("readWalTail", () => {
  it("keeps the entries up to the first gap after the database, and counts the later ones", async () => {
    const wal = await Wal.with(16);
    for (const frameNumber of [2, 9, 12]) wal.corrupt(frameNumber);

    const { entries, endIndex, corrupt } = (await wal.tailAfter(databaseAt(4)))!;
    assert.deepEqual(indexesOf(entries), [5, 6, 7, 8]);
    assert.deepEqual([corrupt!.droppedCount, endIndex, corrupt!.changesAccess], [6, 16, false]);
  });

  it("holds no entries that the start reads again for its replay", async () => {
    const wal = await Wal.with(4);
    wal.corrupt(2);
    assert.equal(await wal.tailAfter(databaseAt(2)), undefined);
  });

  it("finds no corrupt tail if nothing is lost, or if the database is ahead of the WAL", async () => {
    const wal = await Wal.with(4);
    wal.corrupt(2);
    assert.equal((await wal.tailAfter(databaseAt(4)))!.corrupt, undefined);

    wal.corrupt(4);
    assert.equal((await wal.tailAfter(databaseAt(5)))!.corrupt, undefined);
    assert.notEqual((await wal.tailAfter(databaseAt(3)))!.corrupt, undefined);
  });

  it("keeps the entries after a corrupt frame that held only a vote", async () => {
    const wal = await Wal.with(2);
    await wal.add(undefined, 2);
    await wal.add(put, 2);
    wal.corrupt(3);

    const { entries, corrupt } = (await wal.tailAfter(databaseAt(1)))!;
    assert.deepEqual([indexesOf(entries), corrupt!.droppedCount], [[2, 3], 0]);
  });

  it("does not keep them if a peer could have won that election", async () => {
    const wal = await Wal.with(2);
    await wal.add(undefined, 2);
    for (const content of [confChange(ConfChangeType.removeNode), put]) await wal.add(content, 2);
    wal.corrupt(3);

    assert.equal(await wal.tailAfter(databaseAt(1, { ...alone, voters: [localId, peerId] })), undefined);
  });

  it("returns to the old segments if the disk has lost the content of their replacement", async () => {
    const wal = await Wal.with(4);
    wal.disk.put(`${logDir}/${segmentName(2, 3).name}`, noBytes);

    const { entries, frame, corrupt } = (await wal.tailAfter(databaseAt(2)))!;
    assert.deepEqual([indexesOf(entries), frame!.path], [[3, 4], wal.segments[0]]);
    assert.notEqual(corrupt, undefined);
  });

  const { authEnable, authDisable, authenticate, authUserDelete, authRoleRevokePermission } = requestKinds;
  const { clusterMemberAttrSet } = requestKinds;
  for (const [kinds, changesAccess] of [
    [[authEnable, authUserDelete, authRoleRevokePermission, ...trustKinds], true],
    [[authDisable, authenticate, clusterMemberAttrSet], false],
  ] as const) {
    for (const { name, field } of kinds) {
      it(`takes a dropped ${name} for ${changesAccess ? "a" : "no"} change of access`, async () => {
        const wal = await Wal.with(4, { 4: request(field) });
        wal.corrupt(2);
        assert.equal((await wal.tailAfter(databaseAt(1)))!.corrupt!.changesAccess, changesAccess);
      });
    }
  }

  it("reports a dropped change of the membership, and any sign of a peer", async () => {
    const corruptTailWith = async (content: Content, vote = localId) => {
      const wal = await Wal.with(3);
      await wal.add(content, 2, vote);
      wal.corrupt(2);

      const { changesAccess, showsPeers } = (await wal.tailAfter(databaseAt(1)))!.corrupt!;
      return { changesAccess, showsPeers };
    };

    const [removal, addition] = [ConfChangeType.removeNode, ConfChangeType.addLearnerNode].map(confChange);
    assert.deepEqual(await corruptTailWith(removal!), { changesAccess: true, showsPeers: false });
    assert.deepEqual(await corruptTailWith(addition!), { changesAccess: true, showsPeers: true });
    assert.deepEqual(await corruptTailWith(put, peerId), { changesAccess: false, showsPeers: true });
  });

  it("has no result for a member with a learner", async () => {
    const wal = await Wal.with(5, { 2: confChange(ConfChangeType.addLearnerNode) });
    wal.corrupt(4);

    assert.equal(await wal.tailAfter(databaseAt(1)), undefined);
    assert.equal(await wal.tailAfter(databaseAt(3, { ...alone, learners: [peerId] })), undefined);
  });

  it("has no result if a segment is missing", async () => {
    for (const at of [0, 1]) {
      const wal = await Wal.with(16);
      wal.corrupt(15);
      await wal.disk.remove(wal.segments[at]!);
      assert.equal(await wal.tailAfter(databaseAt(2)), undefined);
    }
  });

  it("has no result for an empty database if a copy could not hold the dropped entries", async () => {
    const large = request(requestKinds.put.field, new Uint8Array(1024 * 1024).fill(1));
    for (const [content, hasResult] of [
      [put, true],
      [large, false],
    ] as const) {
      const wal = await Wal.with(4, { 4: content });
      wal.corrupt(2);

      assert.equal((await wal.tailAfter(databaseAt(0, alone, 0))) !== undefined, hasResult);
      assert.notEqual(await wal.tailAfter(databaseAt(1)), undefined);
    }
  });

  it("measures those entries with their frames, as the copy has them", async () => {
    const wal = new Wal();
    await wal.open(0, { metadata });
    for (let count = 0; count < 2; count++) await wal.add(put);

    // Their data fits exactly.
    const count = 64;
    const content = { type: EntryType.normal, data: new Uint8Array(savedBytesMin / count) };
    const overheadBytes = request(requestKinds.put.field, content.data).data.length - content.data.length;
    for (let added = 0; added < count; added++)
      await wal.add(request(requestKinds.put.field, content.data.subarray(overheadBytes)));

    wal.corrupt(2);
    assert.ok((await wal.tailAfter(databaseAt(0, alone, 0))) === undefined);
  });

  it("has no result after read errors", async () => {
    const wal = await Wal.with(16);
    const last = wal.segments.at(-1);
    wal.disk.hook = ({ kind, path }) => (kind === "read" && path === last ? { code: "EIO" } : undefined);
    wal.clock.after = (delayMs, callback) => {
      wal.clock.nowMs += delayMs;
      queueMicrotask(callback);
      return { cancel() {} };
    };
    assert.equal(await wal.tailAfter(databaseAt(2)), undefined);
  });

  it("has no result for the database of another history", async () => {
    const wal = await Wal.with(5);
    wal.corrupt(3);
    assert.equal(await wal.tailAfter(databaseAt(2, alone, 3)), undefined);
  });

  it("has no result if a leader has overwritten entries, or has sent a snapshot", async () => {
    const batches = [{ entries: [entry(1, 2)] }, { entries: [entry(3, 2)] }, { snapshot: snapshotAt(9, 2) }];
    for (const batch of batches) {
      const wal = await Wal.with(4);
      await wal.save(batch);
      assert.equal(await wal.tailAfter(databaseAt(2)), undefined);
    }
  });
});

describe("truncateWal", () => {
  async function truncate(wal: Wal, database: StoredState, keptBytes = 0): Promise<RaftIndex> {
    const { last, frame, position } = (await wal.tailAfter(database))!;
    const index = indexAfterBump(last.index) as RaftIndex;
    const snapshots = [{ index, term: 5 as Term, confState: alone }];
    await truncateWal(wal.walFiles, {
      frame,
      position,
      metadata,
      snapshots,
      hardState: hardState(5, 0n, index),
      keptBytes,
    });
    return index;
  }

  /** Leaves no sign of a loss in the first segment, which ends with entry 3. */
  function loseEndOfFirstSegment(wal: Wal): void {
    const path = wal.segments[0]!;
    const content = wal.disk.contentOf(path);
    wal.disk.put(path, content.subarray(0, frameStarts(content)[4]));
  }

  for (const [fault, inject] of [
    ["a corrupt frame", (wal: Wal) => wal.corrupt(4)],
    ["the lost end of an earlier segment", loseEndOfFirstSegment],
  ] as const) {
    it(`leaves either ${fault} or the bump, whenever the power fails`, async () => {
      const wal = await Wal.with(16);
      inject(wal);

      const random = new Prng(1);
      const disks = [wal.disk.afterKill()];
      wal.disk.hook = () => void disks.push(wal.disk.afterKill(), wal.disk.afterPowerLoss(random));
      const index = await truncate(wal, databaseAt(1));
      wal.disk.hook = undefined;

      for (const disk of [...disks, wal.disk]) {
        const { bumps, entries, corrupt } = (await readWalTail({ ...wal.walFiles, disk }, databaseAt(1)))!;
        assert.deepEqual(indexesOf(bumps[0]?.entries ?? entries), [2, 3]);
        assert.equal(bumps.length + Number(corrupt !== undefined), 1);
      }

      // A replay from the first entry finds no corrupt data any more.
      const { lastIndex } = await wal.open(0, { metadata });
      assert.equal(lastIndex, index);
    });
  }

  it("hides the dropped frames from a repair, even if the disk keeps them", async () => {
    const wal = await Wal.with(5);
    wal.corrupt(3);
    const path = wal.segments[0]!;
    const content = wal.disk.contentOf(path);

    await truncate(wal, databaseAt(1));
    wal.disk.put(path, content);

    const indexes: number[] = [];
    await scanWal(wal.walFiles, () => {
      indexes.length = 0;
      return {
        ...ignoringSink,
        entry: (_type, _term, index) => void indexes.push(index),
      } satisfies SalvageSink;
    });
    assert.deepEqual(indexes, [1, 2]);
  });

  it("starts the WAL again if no frame can stay", async () => {
    const wal = await Wal.with(4);
    const path = wal.segments[0]!;
    const content = wal.disk.contentOf(path);
    wal.disk.put(path, content.fill(0xee, 0, frameStarts(content)[3]));

    const member = { key: "7", value: encodeUtf8('{"id":7,"peerURLs":["http://a"]}') };
    const { position, meta } = databaseAt(1);
    const database: StoredState = {
      position,
      meta: (bucket, ...rest) => (bucket === "members" ? [member] : meta(bucket, ...rest)),
    };

    const index = await truncate(wal, database);
    assert.equal((await wal.open(index, { metadata })).lastIndex, index);
    assert.deepEqual(
      wal.files().map((name) => name.replace(/.*\.wal/, "")),
      ["", ".0.broken"],
    );
  });

  describe("with a large tail in several segments", () => {
    const mebibyte = 1024 * 1024;

    /** Returns the durable copy, and the bytes that it should have. */
    async function copyOf(freeBytes: number, keptBytes: number, quotaBytes = Number.POSITIVE_INFINITY) {
      const large = request(requestKinds.put.field, new Uint8Array(700_000).fill(1));
      const wal = await Wal.with(8, { 3: large, 5: large, 6: large, 8: large });
      wal.corrupt(2);

      const { frame } = (await wal.tailAfter(databaseAt(1)))!;
      const rests = wal.segments.map((path) =>
        wal.disk.contentOf(path).subarray(path === frame!.path ? frame!.end : 0),
      );
      const dropped = Buffer.concat(rests.map((rest) => rest.subarray(0, rest.findLastIndex(Boolean) + 1)));
      assert.ok(rests.length > 2 && dropped.length > 2 * mebibyte);

      Object.assign(wal.disk, { freeBytes: async () => freeBytes });
      wal.disk.hook = ({ kind, path }) => {
        const exceedsQuota =
          kind === "write" && path.endsWith(".broken") && wal.disk.contentOf(path).length >= quotaBytes;
        return exceedsQuota ? { code: "ENOSPC" } : undefined;
      };
      await truncate(wal, databaseAt(1), keptBytes);

      const disk = wal.disk.afterPowerLoss(new Prng(1));
      const copy = disk.contentOf(disk.paths().find((path) => path.endsWith(".broken"))!);
      return { copy, dropped };
    }

    it("saves all of it if that leaves the space for a recovery", async () => {
      const { copy, dropped } = await copyOf(10 * mebibyte, 10 * mebibyte);
      assert.ok(dropped.equals(copy));
    });

    for (const [obstacle, ...limits] of [
      ["a recovery needs the space", 10 * mebibyte, 11 * mebibyte],
      ["the new segment might not fit", 3 * mebibyte, 0],
      ["a quota ends the copy", 10 * mebibyte, 0, 2 * mebibyte],
    ] as const) {
      it(`saves its first MiB if ${obstacle}`, async () => {
        const { copy, dropped } = await copyOf(...limits);
        assert.ok(dropped.subarray(0, mebibyte).equals(copy));
      });
    }
  });

  it("leaves the last free space to the new segment, if the copy does not fit", async () => {
    const wal = await Wal.with(4);
    wal.corrupt(3);

    const hasCopy = () => wal.files().some((name) => name.endsWith(".broken"));
    wal.disk.hook = ({ kind }) => (kind === "write" && hasCopy() ? { code: "ENOSPC" } : undefined);

    const index = await truncate(wal, databaseAt(1));
    assert.equal((await wal.open(0, { metadata })).lastIndex, index);
  });

  it("makes the WAL release no entry earlier, however many segments it adds", async () => {
    const wal = await Wal.with(2);
    await wal.close();

    let index = 2 as RaftIndex;
    for (let count = 0; count < 6; count++) index = await truncate(wal, databaseAt(2));

    const [first] = wal.segments;
    await wal.open(index, { metadata });
    wal.wal.release(index, 5);
    await wal.close();
    assert.equal(wal.segments[0], first);
  });

  it("keeps copies of only the latest tails", async () => {
    const wal = await Wal.with(4);
    const [segment] = wal.segments;
    for (let offset = 0x100; offset < 0x120; offset++)
      wal.disk.put(`${segment}.${offset.toString(16)}.broken`, noBytes);

    wal.corrupt(3);
    await truncate(wal, databaseAt(1));
    assert.equal(wal.files().filter((name) => name.endsWith(".broken")).length, 16);
  });
});
