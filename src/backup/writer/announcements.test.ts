/** The position must reach the disk well before the upload that it names. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { readCatalog } from "../catalog.ts";
import { parseName } from "../names.ts";
import { decodePosition } from "../position.ts";
import { BackupTargetError } from "../target.ts";
import { MemoryTarget } from "../testing/memory-target.ts";
import type { BackupSettings } from "./dependencies.ts";
import { TestMember } from "./testing/test-member.ts";

const stepMs = 100;

interface Stamped {
  readonly timeline: string;
  readonly index: number;
  readonly atMs: number;
}

/** A member, with the times of its writes, positions and uploads. */
class Site {
  readonly clock = new FakeClock();
  readonly target = new MemoryTarget();
  /** By index, from 1. */
  readonly writtenMs: number[] = [];
  readonly positions: Stamped[] = [];
  readonly uploads: (Stamped & { readonly kind: string })[] = [];
  isUnreachable = false;
  member!: TestMember;

  static async start(settings: Partial<BackupSettings> = {}): Promise<Site> {
    const site = new Site();
    site.member = await TestMember.start(site.target, { clock: site.clock });
    site.#observe();
    await site.write();
    await site.member.startWriter(settings);
    return site;
  }

  #observe(): void {
    const { clock, target, member } = this;
    const create = target.create.bind(target);
    target.create = async (name, ...rest) => {
      if (this.isUnreachable) throw new BackupTargetError("the target is unreachable");

      const file = parseName(name);
      if (file !== undefined && file.kind !== "metadata")
        this.uploads.push({ ...file, atMs: clock.monotonicMs() });
      await create(name, ...rest);
    };

    member.onPosition = async (text) => {
      const { written } = decodePosition(text);
      if (written === undefined) return;

      assert.ok(target.files.has(`${written.timeline}/timeline.json`), "the timeline exists");
      this.positions.push({ ...written, atMs: clock.monotonicMs() });
    };
  }

  async write(dataBytes?: number): Promise<void> {
    await this.member.write(1, dataBytes);
    this.writtenMs.push(this.clock.monotonicMs());
  }

  async passTime(durationMs: number): Promise<void> {
    await this.clock.advance(durationMs);
    for (let i = 0; i < 20; i++) await settle();
  }

  async idleFor(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += stepMs) await this.passTime(stepMs);
  }

  async writeFor(durationMs: number): Promise<void> {
    for (let passedMs = 0; passedMs < durationMs; passedMs += stepMs) {
      await this.write();
      await this.idleFor(stepMs);
    }
  }

  /** Writes until the member has saved a position whose upload is yet to start. */
  async writeUntilAnnounced(): Promise<void> {
    const isAnnounced = () => (this.positions.at(-1)?.index ?? 0) > (this.uploads.at(-1)?.index ?? 0);
    for (let passedMs = 0; passedMs < 20_000 && !isAnnounced(); passedMs += stepMs)
      await this.writeFor(stepMs);
    assert.ok(isAnnounced());
  }

  /** The shortest time by which a position has preceded an upload that it covers. */
  get leadMsMin(): number {
    const leadOf = ({ timeline, index, atMs }: Stamped) => {
      const first = this.positions.find((one) => one.timeline === timeline && one.index >= index);
      return atMs - (first?.atMs ?? Number.POSITIVE_INFINITY);
    };
    return Math.min(...this.uploads.map(leadOf));
  }

  /** The longest time that a write has waited for its upload. */
  get lagMsMax(): number {
    const lagOf = (writtenMs: number, at: number) => {
      const first = this.uploads.find(({ index }) => index > at);
      return (first?.atMs ?? Number.POSITIVE_INFINITY) - writtenMs;
    };
    return Math.max(...this.writtenMs.map(lagOf));
  }
}

describe("the position of a backup writer", () => {
  // The lag is what it would be without a lead. It leaves a fifth of the delay for the upload itself.
  const cases = [
    { delayMs: 10_000, leadMs: 2000, lagMsMax: 8000 },
    { delayMs: 7000, leadMs: 2000, lagMsMax: 5600 },
    { delayMs: 4000, leadMs: 2000, lagMsMax: 3200 },
    { delayMs: 1000, leadMs: 500, lagMsMax: 800 },
    { delayMs: 0, leadMs: 0, lagMsMax: 100 },
  ];
  for (const { delayMs, leadMs, lagMsMax } of cases) {
    it(`precedes each upload by ${leadMs} ms, within a delay of ${delayMs} ms`, async () => {
      const site = await Site.start({ delayMs });
      await site.writeFor(2 * delayMs + 1000);
      await site.idleFor(delayMs);

      assert.equal(site.leadMsMin, leadMs);
      assert.ok(site.lagMsMax <= lagMsMax, `a write has waited for ${site.lagMsMax} ms`);
    });
  }

  it("names only entries that the log has, so that an image of the disk cannot cover later uploads", async () => {
    const site = await Site.start();
    await site.writeFor(20_000);

    assert.ok(site.positions.length > 2);
    for (const { index, atMs } of site.positions) assert.ok(site.writtenMs[index - 1]! <= atMs);
  });

  it("precedes later snapshots, and the first file of each timeline", async () => {
    const site = await Site.start({ snapshotIntervalMs: 9000, timelineFilesMax: 2 });
    await site.writeFor(30_000);
    await site.idleFor(10_000);

    assert.ok(site.uploads.filter(({ kind }) => kind === "snapshot").length > 2);
    assert.ok(new Set(site.uploads.map(({ timeline }) => timeline)).size > 2);
    assert.equal(site.leadMsMin, 2000);
    assert.ok(site.lagMsMax <= 8000, `a write has waited for ${site.lagMsMax} ms`);
    assert.equal(await site.member.histories(), 1);
  });

  it("covers a snapshot that has writes from after the last poll", async () => {
    const site = await Site.start();
    const { target } = site;
    const { create } = target;
    target.create = async (name, ...rest) => {
      if (parseName(name)?.kind === "metadata") await site.write();
      await create(name, ...rest);
    };
    await site.idleFor(4000);

    assert.deepEqual(await site.member.chains(), [[2, 2]]);
    assert.equal(site.leadMsMin, 2000);
  });

  it("waits once for a backlog of several files", async () => {
    const site = await Site.start();
    await site.idleFor(4000);
    site.uploads.length = 0;

    for (let count = 0; count < 40; count++) await site.write(1024 * 1024);
    await site.idleFor(4000);

    assert.ok(site.uploads.length > 2);
    assert.equal(site.uploads.at(-1)!.index, 41);
    assert.equal(site.leadMsMin, 2000);
  });

  it("does not wait during a burst, which a small disk would trim from the log", async () => {
    const site = await Site.start();
    await site.idleFor(4000);
    await site.writeUntilAnnounced();

    for (let count = 0; count < 100; count++) {
      await site.write(500);
      site.clock.runIteration();
      await site.passTime(1);
    }
    site.member.log.trim(site.writtenMs.length, 0);
    await site.idleFor(10_000);
    assert.deepEqual(await site.member.chains(), [[1, site.writtenMs.length]]);
  });

  it("does not advance while uploads fail", async () => {
    const site = await Site.start();
    await site.idleFor(4000);
    await site.writeUntilAnnounced();
    const { index } = site.positions.at(-1)!;

    site.isUnreachable = true;
    await site.writeFor(20_000);
    assert.equal(site.positions.at(-1)!.index, index);

    site.isUnreachable = false;
    await site.idleFor(20_000);
    assert.deepEqual(await site.member.chains(), [[1, site.writtenMs.length]]);
    assert.equal(site.leadMsMin, 2000);
  });

  it("delays neither the entries nor the first snapshot at a stop", async () => {
    for (const idleMs of [0, 4000]) {
      const site = await Site.start();
      await site.idleFor(idleMs);
      await site.writeUntilAnnounced();
      await site.write();

      await site.member.writer.stop();
      assert.equal((await site.member.chains())[0]![1], site.writtenMs.length);
    }
  });

  it("does not delay a first snapshot and its last entries on request", async () => {
    const site = await Site.start();
    await site.member.writer.catchUp();
    assert.deepEqual(site.uploads.map(({ kind }) => kind).sort(), ["entries", "snapshot"]);
  });

  it("is followed by no upload once the member is no longer the leader", async () => {
    const site = await Site.start();
    await site.writeUntilAnnounced();
    site.member.isLeaderReady = false;
    await site.idleFor(5000);
    assert.deepEqual(site.uploads, []);
  });
});

describe("a position that is ahead of the backup", () => {
  /** The member has opened its second timeline, and has stopped leading before any upload to it. */
  async function withUnfulfilledPosition(): Promise<Site> {
    const site = await Site.start();
    await site.idleFor(4000);
    await site.member.writer.stop();

    await site.member.startWriter();
    await site.writeUntilAnnounced();
    site.member.isLeaderReady = false;
    await site.member.writer.stop();

    assert.equal((await readCatalog(site.target)).timelines.size, 2);
    assert.deepEqual(await site.member.chains(), [[1, 1]]);
    return site;
  }

  it("lets the writer resume where the backup ends, without a snapshot", async () => {
    const site = await withUnfulfilledPosition();
    site.member.isLeaderReady = true;
    await site.member.startWriter();
    await site.idleFor(4000);

    assert.deepEqual(await site.member.chains(), [[1, site.writtenMs.length]]);
    assert.equal(site.uploads.filter(({ kind }) => kind === "snapshot").length, 1);
    assert.equal(await site.member.histories(), 1);
  });

  it("lets a follower that has copied it continue the chain", async () => {
    const site = await withUnfulfilledPosition();
    const follower = await TestMember.start(site.target);
    follower.memberId = "2";
    follower.isLeaderReady = false;
    follower.peers = [site.member];
    await follower.write(site.writtenMs.length);
    await follower.startWriter();
    await follower.advance(1000);
    assert.equal(decodePosition(follower.positionText).written?.index, site.positions.at(-1)!.index);

    await follower.elect();
    follower.isLeaderReady = true;
    await follower.advance(10_000);
    assert.deepEqual(await follower.chains(), [[1, site.writtenMs.length + 1]]);
    assert.equal(await follower.histories(), 1);
  });
});
