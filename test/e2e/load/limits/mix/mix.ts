/**
 * Sends a seeded mix of heavy requests to members with a memory limit, which must all stay alive and keep
 * serving another client. The seed decides the calls and their members, but not their timing.
 */
import assert from "node:assert/strict";
import type { Cluster } from "../../../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../../../framework/cluster/member.ts";
import { Random } from "../../../../framework/random.ts";
import { MiB, peakDuring } from "../../memory/peak.ts";
import { callOf, isOverloaded, prepareRequest } from "../call.ts";
import { capacityOf, Fixture, fieldBytes, fullSize, type Size, times } from "../fixture.ts";
import { startLimited, whileAlive } from "../limited-cluster.ts";
import type { Context } from "../part.ts";
import { withBystanders } from "./bystander.ts";
import { describeKind, drawRound, type Group, type Kind, largeTransactions, lostSwap } from "./rounds.ts";
import { duringSlowSnapshot } from "./slow-snapshot.ts";

export interface MixOptions {
  readonly seed: number;
  readonly rounds: number;
  readonly limitMiB: number;
  /** The number of members. */
  readonly size: number;
}

/** With less memory, a member may reject any share of the heavy calls. */
const comfortableMiB = 128;
const rejectedPercentMax = 5;
/** Detects a hang. */
const stepTimeoutMs = 300_000;

export function checkMix({ report, binary, dir }: Context, options: MixOptions): Promise<void> {
  const { seed, rounds, limitMiB, size } = options;
  const check = async () => {
    console.log(
      `to repeat: --only ^mix --seed ${seed} --rounds ${rounds} --limit ${limitMiB} --members ${size}`,
    );
    await using cluster = await startLimited({ binary, dir, limitMiB, size });
    await new Mix(cluster, options).run();
  };

  const members = size === 1 ? "one member" : `${size} members`;
  return report.check(`mix: ${members} with ${limitMiB} MiB`, check, (rounds + 4) * stepTimeoutMs);
}

/** A fixture in which every response of the mix fits into the member, with the leases that it must admit. */
function sizeFor(limitMiB: number): Size {
  const capacity = Math.min(1, capacityOf(limitMiB));
  const largeValues = Math.floor(capacity * fullSize.valuesPerResponse);
  const count = 100 * Math.floor(capacity * 1_000);
  return { largeValues, valuesPerResponse: largeValues, smallKeys: count, leases: count };
}

class Mix {
  readonly #cluster: Cluster;
  readonly #options: MixOptions;
  readonly #random: Random;
  /** A client of the first member, which is never stopped. */
  readonly #fixture: Fixture;
  #sentCount = 0;
  #rejectedCount = 0;

  constructor(cluster: Cluster, options: MixOptions) {
    this.#cluster = cluster;
    this.#options = options;
    this.#random = new Random(options.seed);
    this.#fixture = new Fixture(cluster.urls[0]!, sizeFor(options.limitMiB));
  }

  async run(): Promise<void> {
    const { members } = this.#cluster;
    const { rounds, limitMiB } = this.#options;
    await this.#step("the fixture", members, () => this.#populate());

    for (let round = 1; round <= rounds; round++) {
      const groups = drawRound(this.#random);
      const name = `round ${round}: ${groups.map((each) => `${each.count} × ${describeKind(each)}`).join("; ")}`;
      await this.#busyStep(name, members, () => this.#sendRound(groups));
    }
    const percent = (100 * this.#rejectedCount) / Math.max(1, this.#sentCount);
    const rejections = `${this.#rejectedCount} of ${this.#sentCount} heavy calls were rejected`;
    console.log(`  ${rejections}: ${percent.toFixed(1)}%`);

    await this.#busyStep("transactions beside a slow snapshot", members, () =>
      this.#transactBesideSnapshot(),
    );
    if (members.length >= 3) await this.#loseSwapsWithoutFollower();
    else await this.#busyStep("lost compare-and-swaps", members, () => this.#loseSwaps());

    if (limitMiB >= comfortableMiB) assert.ok(percent <= rejectedPercentMax, rejections);
  }

  /** Runs `work`, during which `members` must stay alive and within their limit. */
  async #step(name: string, members: readonly ClusterMember[], work: () => Promise<void>): Promise<void> {
    console.log(`  ${name}`);
    const startMs = performance.now();
    const servers = members.map(({ server }) => server!);
    const peakMiB = Math.round((await whileAlive(members, () => peakDuring(servers, work))) / MiB);

    console.log(`    ${Math.round(performance.now() - startMs)} ms, with a peak of ${peakMiB} MiB`);
    assert.ok(peakMiB <= this.#options.limitMiB, `a member's anonymous memory reached ${peakMiB} MiB`);
  }

  /** A step during which each of `members` also serves another client. */
  #busyStep(name: string, members: readonly ClusterMember[], work: () => Promise<void>): Promise<void> {
    return this.#step(name, members, () => withBystanders(members, work));
  }

  async #populate(): Promise<void> {
    await this.#fixture.grantLeases();
    await this.#fixture.putLargeValues();
    await this.#fixture.putLeasedKeys();
  }

  async #prepare({ testCase, protocol }: Kind, call: number, url: string): Promise<() => Promise<void>> {
    const request = await prepareRequest(testCase, this.#fixture, call);
    return callOf(testCase, protocol, this.#fixture, request, { url, isPadded: false });
  }

  async #sendRound(groups: readonly Group[]): Promise<void> {
    const kinds = groups.flatMap((group) => times(group.count, () => group));
    const calls: (() => Promise<void>)[] = [];
    for (const [call, kind] of kinds.entries())
      calls.push(await this.#prepare(kind, call, this.#random.pick(this.#cluster.urls)));

    const outcomes = await Promise.allSettled(calls.map((send) => send()));
    for (const [call, outcome] of outcomes.entries()) {
      this.#sentCount++;
      if (outcome.status === "fulfilled") continue;

      const description = `${describeKind(kinds[call]!)}: ${outcome.reason.message}`;
      assert.ok(isOverloaded(outcome.reason), description);
      console.log(`    ${description}`);
      this.#rejectedCount++;
    }

    for (const [call, { testCase }] of kinds.entries()) await testCase.cleanUp?.(this.#fixture, call);
    // The history would make each round slower than the one before.
    await this.#fixture.compact();
  }

  /** Sends one call, which has no other heavy request to wait for, and so must be served. */
  async #sendAlone(kind: Kind): Promise<void> {
    const send = await this.#prepare(kind, 0, this.#fixture.url);
    await send().catch(({ message }: Error) => assert.fail(`${describeKind(kind)}: ${message}`));
    await kind.testCase.cleanUp?.(this.#fixture, 0);
  }

  #transactBesideSnapshot(): Promise<void> {
    const { url, size } = this.#fixture;
    return duringSlowSnapshot(url, size.largeValues * fieldBytes, async () => {
      for (const kind of [...largeTransactions, lostSwap]) await this.#sendAlone(kind);
    });
  }

  /** Loses one at a time, until their entries add up to more than the memory limit. */
  async #loseSwaps(): Promise<void> {
    const bytesPerCall = lostSwap.testCase.repeats! * fieldBytes;
    const count = Math.ceil((this.#options.limitMiB * MiB) / bytesPerCall);
    for (let call = 0; call < count; call++) await this.#sendAlone(lostSwap);
  }

  /** The leader must not keep in memory what the follower lacks, nor the follower what it then receives. */
  async #loseSwapsWithoutFollower(): Promise<void> {
    const { members } = this.#cluster;
    const leader = await this.#cluster.waitForLeader();
    const follower = members.findLast((member) => member !== leader)!;
    const peers = members.filter((member) => member !== follower);

    await whileAlive([follower], () => follower.ready());
    await follower.kill();
    await this.#busyStep(`lost compare-and-swaps while ${follower.name} is down`, peers, () =>
      this.#loseSwaps(),
    );

    await this.#fixture.put("missed", "yes");
    await this.#cluster.startMember(follower, "existing");
    const catchUp = async () => {
      await follower.ready();
      assert.equal(await follower.client.get("missed"), "yes");
    };
    await this.#step(`${follower.name} catches up`, members, () => withBystanders(peers, catchUp));
  }
}
