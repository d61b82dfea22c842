/** A single member with the default settings needs no operator after a power failure on a card that lies. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sameBytes } from "../../../src/lib/bytes.ts";
import type { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { Prng } from "../../../src/lib/testing/prng.ts";
import { randomSeed } from "../../../src/lib/testing/random-seed.ts";
import { trialsOf } from "../../../src/lib/testing/share.ts";
import { framesEnd } from "../../../src/storage/wal/testing/small-log.ts";
import { bytesOf } from "../clients/workload.ts";
import { type CardFault, cardFaults, LyingCard } from "../world/lying-card.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

const trialCount = trialsOf(Number(process.env["TRIALS"] ?? 12));
const cachedChangesMax = 12;

/** An acknowledged write, and the bytes that the WAL has received since the write before it. */
interface Write {
  readonly key: string;
  readonly revision: number;
  readonly path: string;
  readonly from: number;
  readonly bytes: Uint8Array;
}

const isOnDisk = ({ path, from, bytes }: Write, disk: FaultDisk): boolean =>
  disk.sizeOf(path) > 0 && sameBytes(disk.contentOf(path).subarray(from, from + bytes.length), bytes);

class Site {
  readonly cluster: SimCluster;
  readonly client: ClusterClient;
  readonly member: SimMember;
  readonly random: Prng;
  readonly writes: Write[] = [];

  constructor(seed: number) {
    this.cluster = new SimCluster({ seed, size: 1, settings: { maxWals: 0 }, hooks: { onFatal() {} } });
    this.client = new ClusterClient(this.cluster);
    this.member = this.cluster.members[0]!;
    this.random = new Prng(seed, 5);
  }

  /** The member may exit no more than it may halt, so there is no supervisor. */
  async start(): Promise<void> {
    const { member, cluster } = this;
    member.start();
    await cluster.until("the member serves", () => member.server?.isLeader === true, 5_000);
  }

  async write(count: number): Promise<void> {
    const { client, member, random, writes } = this;

    for (let done = 0; done < count; done++) {
      const key = `key ${String(writes.length).padStart(4, "0")}`;
      const { header } = await client.put(member, key, "x".repeat(random.pick([10, 700, 3000])));

      const path = member.disk.paths().findLast((name) => name.endsWith(".wal"))!;
      const content = member.disk.contentOf(path);
      const previous = writes.at(-1);
      const from = previous?.path === path ? previous.from + previous.bytes.length : 0;
      const bytes = content.subarray(from, framesEnd(content));
      writes.push({ key, revision: Number(header!.revision), path, from, bytes });
    }
  }

  cutPower(card: LyingCard, fault: CardFault): Promise<void> {
    return card.cutPower(fault, 1 + this.random.below(cachedChangesMax), this.random);
  }

  /** Cuts the power after a random change of the start, which includes any recovery and its bump. */
  async startAndCutPower(fault: CardFault): Promise<void> {
    const { member, cluster, random } = this;
    const card = new LyingCard(member);
    const changeCount = 1 + random.below(10);

    member.start();
    const endMs = cluster.events.nowMs + 3_000;
    while (card.changeCount < changeCount && cluster.events.nowMs < endMs) await cluster.run(1);
    await cluster.run(random.below(8));
    await this.cutPower(card, fault);
  }

  /** The writes before the first one that the card has changed. */
  get intactCount(): number {
    const at = this.writes.findIndex((write) => !isOnDisk(write, this.member.disk));
    return at < 0 ? this.writes.length : at;
  }

  /** The writes up to the last one that the card has kept, which shows that the earlier ones have existed. */
  get shownCount(): number {
    return this.writes.findLastIndex((write) => isOnDisk(write, this.member.disk)) + 1;
  }

  /** Starts the member, and checks that it serves a state of its history that has every intact write. */
  async assertServes(shownCount: number): Promise<void> {
    const { client, member, writes, intactCount } = this;
    await this.start();

    const { kvs } = await client.call(member, "range", { key: bytesOf("key"), rangeEnd: bytesOf("kez") });
    assert.ok(kvs.length >= intactCount, `serves ${kvs.length} writes, but ${intactCount} are intact`);
    assert.deepEqual(
      kvs.map(({ key, modRevision }) => [key, Number(modRevision)]),
      writes.slice(0, kvs.length).map(({ key, revision }) => [bytesOf(key), revision]),
    );

    // An end that is lost without a trace repeats revisions.
    const showsLoss = kvs.length < shownCount;
    const { header } = await client.put(member, "next", "");
    const repeatsRevision = header!.revision <= writes.at(-1)!.revision;
    assert.ok(!(showsLoss && repeatsRevision), `issues revision ${header!.revision} again`);
  }
}

/** Returns a member that has just lost its power under a load. */
async function afterCut(seed: number, fault: CardFault): Promise<Site> {
  const site = new Site(seed);
  const card = new LyingCard(site.member);
  await site.start();
  await site.write(30 + site.random.below(40));
  await site.cutPower(card, fault);
  return site;
}

/** The first failure leaves a trace, which an ordered loss would not. */
async function cutTwice(seed: number, secondFault: CardFault): Promise<void> {
  const site = await afterCut(seed, cardFaults[1 + (seed % 3)]!);
  const { shownCount } = site;
  await site.startAndCutPower(secondFault);
  await site.assertServes(shownCount);
}

async function forEachSeed(trial: (seed: number) => Promise<void>): Promise<void> {
  const firstSeed = randomSeed();
  for (let seed = firstSeed; seed < firstSeed + trialCount; seed++) {
    await trial(seed).catch((cause: Error) => {
      throw new Error(`SEED=${seed}: ${cause.message}`, { cause });
    });
  }
}

describe("a single member on a card that lies", { timeout: 600_000 }, () => {
  for (const fault of cardFaults) {
    it(`serves every intact write after a power failure: ${fault}`, () =>
      forEachSeed(async (seed) => {
        const site = await afterCut(seed, fault);
        await site.assertServes(site.shownCount);
      }));

    it(`does so after another one during its recovery: ${fault}`, () =>
      forEachSeed((seed) => cutTwice(seed, fault)));
  }

  for (const [situation, seed, fault] of [
    ["a bump after a short WAL", 1611, "subset"],
    ["the segment that replaces its WAL", 1169, "shorn"],
    ["the only frame with its ID", 1183, "shorn"],
  ] as const)
    it(`serves if the second failure hits ${situation}`, () => cutTwice(seed, fault));
});
