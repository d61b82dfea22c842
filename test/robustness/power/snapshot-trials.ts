/**
 * Runs two members of three at a time, so that both must have every acknowledged write. The member that was
 * down receives a snapshot and loses power during the transfer and under the following load. It is then the
 * only source of data for the third member.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../framework/ports.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { Trial } from "../crash/kill-trials.ts";
import { checkData, checkDir } from "./checks.ts";
import { createLossStats, type FailurePoint, formatLossStats, PowerDisk } from "./power-disk.ts";
import type { TrialOptions } from "./trial-options.ts";

/** Thresholds low enough that a member that was down needs a snapshot to catch up. */
const logFlags = ["--snapshot-count=50", "--snapshot-catchup-entries=10"];

/** Maximum number of disk operations before a member that is receiving a snapshot is interrupted. */
const snapshotChangesMax = 400;

export async function snapshotTrials(options: TrialOptions): Promise<string> {
  const { random, losses } = options;
  const lossStats = createLossStats();
  const members = await createMembers({ ...options, lossStats });
  const trial = new Trial({ ...options, flags: [], kills: 0 });
  const totals = { losses: 0, whileBehind: 0 };
  const lost = () => members.reduce((sum, member) => sum + member.disk.losses, 0);
  let [leading, behind, third] = members as [Member, Member, Member];

  /** Starts two members and directs the workload at the first. */
  const serve = async (...pair: readonly [Member, Member]) => {
    await Promise.all(pair.map((member) => member.start()));
    await Promise.all(pair.map((member) => member.server!.ready()));
    trial.server = pair[0].server;
  };

  try {
    await serve(leading, third);
    while (lost() < losses) {
      await checkData(trial, await trial.load(400 + random.below(400)));
      await third.cutPower({ changes: 0, ms: 0 });

      for (; random.chance(0.6); totals.whileBehind++) {
        await behind.start();
        await behind.cutPower({ changes: random.below(snapshotChangesMax), ms: 3_000 }, { isBehind: true });
      }
      await behind.start();
      await Promise.all([leading.server!.ready(), behind.server!.ready()]);
      const journal = await trial.load(random.below(300), () =>
        behind.cutPower({ changes: random.below(100), ms: 300 }),
      );
      await leading.cutPower({ changes: 0, ms: 0 });

      await serve(behind, third);
      await checkData(trial, journal);
      [leading, behind] = [behind, leading];
    }
  } finally {
    await Promise.all(members.map((member) => member.end()));
  }
  const snapshots = members.reduce((sum, member) => sum + member.snapshots(), 0);
  if (snapshots === 0) throw new Error("no member received a snapshot");
  return (
    `${lost()} power failures, ${totals.whileBehind} of them on a lagging member; ${snapshots} snapshots received; ` +
    `${trial.totals.acknowledged} operations acknowledged; ${formatLossStats(lossStats)}`
  );
}

class Member {
  readonly disk: PowerDisk;
  readonly #options: Parameters<typeof ServerProcess.start>[0];
  server: ServerProcess | undefined;

  constructor(options: Parameters<typeof ServerProcess.start>[0], disk: PowerDisk) {
    this.#options = options;
    this.disk = disk;
  }

  async start(): Promise<void> {
    await this.disk.on();
    this.server = await ServerProcess.start(this.#options);
  }

  /** Cuts the power and, unless the member was lagging, checks the surviving data directory. */
  async cutPower(point: FailurePoint, { isBehind } = { isBehind: false }): Promise<void> {
    await this.disk.cutPower(this.server!, point);
    if (!isBehind) await checkDir(this.#options.binary, this.disk.left, /snapshot is being installed/);
  }

  /** Returns the number of snapshots received from peers. */
  snapshots(): number {
    return this.server?.log().match(/"received database snapshot"/g)?.length ?? 0;
  }

  async end(): Promise<void> {
    await this.server?.kill();
    await this.disk.off();
  }
}

async function createMembers(
  options: TrialOptions & { readonly lossStats: ReturnType<typeof createLossStats> },
): Promise<Member[]> {
  const endpoints = [];
  for (const name of ["one", "two", "three"]) {
    endpoints.push({ name, clientPort: await freePort(), peerPort: await freePort() });
  }
  const cluster = endpoints.map(({ name, peerPort }) => `${name}=http://127.0.0.1:${peerPort}`).join();
  return endpoints.map(({ name, clientPort, peerPort }) => {
    const dir = join(options.dir, name);
    mkdirSync(dir, { recursive: true });
    const flags = [`--name=${name}`, `--initial-cluster=${cluster}`, ...logFlags];
    const disk = new PowerDisk({ ...options, dir });
    return new Member({ binary: options.binary, dir, clientPort, peerPort, flags }, disk);
  });
}
