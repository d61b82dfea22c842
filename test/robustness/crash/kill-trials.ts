import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { Random } from "../../framework/random.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { Api } from "./api.ts";
import { LeaseTracker } from "./lease-tracker.ts";
import { Model } from "./model.ts";
import { type Findings, verify } from "./verify.ts";
import { Journal, runLoad, writeBarrier } from "./workload.ts";

export interface KillOptions {
  readonly binary: string;
  readonly dir: string;
  readonly random: Random;
  readonly kills: number;
  readonly workers: number;
  readonly flags: readonly string[];
  /** Creates the connections that the workload uses. */
  readonly api?: (url: string) => Api;
}

/** Statistics that show whether a run exercised what it was meant to. */
export interface KillTotals {
  kills: number;
  killsWhileStarting: number;
  terms: number;
  acknowledged: number;
  openDone: number;
  leaseEnds: number;
  revision: number;
  readonly startMs: number[];
}

/** The server under test, together with its expected state. */
export class Trial {
  readonly model = new Model();
  readonly leases: LeaseTracker;
  readonly totals: KillTotals = {
    kills: 0,
    killsWhileStarting: 0,
    terms: 0,
    acknowledged: 0,
    openDone: 0,
    leaseEnds: 0,
    revision: 0,
    startMs: [],
  };
  server: ServerProcess | undefined;
  #findings: Findings | undefined;
  #round = 0;
  readonly #options: KillOptions;

  constructor(options: KillOptions) {
    this.#options = options;
    this.leases = new LeaseTracker();
  }

  /** Starts the server. If `mayBeKilled` is set, some attempts are killed before the server is ready. */
  async start(mayBeKilled: boolean): Promise<ServerProcess> {
    const { binary, dir, random, flags } = this.#options;
    const ports = this.server && { clientPort: this.server.clientPort, peerPort: this.server.peerPort };
    while (mayBeKilled && random.chance(1 / 7)) {
      const early = await ServerProcess.start({ binary, dir, flags, ...ports });
      await sleep(random.below(Math.max(20, Math.min(1_000, 1.2 * (this.totals.startMs.at(-1) ?? 100)))));
      await early.kill();
      this.totals.kills++;
      this.totals.killsWhileStarting++;
    }
    this.server = await ServerProcess.start({ binary, dir, flags, ...ports });
    this.totals.startMs.push(await this.server.ready());
    return this.server;
  }

  /**
   * Runs the workload for `ms`, stops the server with `end` if given, and waits for the workload to finish.
   */
  async load(ms: number, end?: (server: ServerProcess) => Promise<unknown>): Promise<Journal> {
    const server = this.server as ServerProcess;
    const { api = (url: string) => new Api(url) } = this.#options;
    const apis = Array.from({ length: 4 }, () => api(server.url));
    const journal = new Journal();
    const stopping = { now: false };
    let isEnding = false;
    const { random, workers } = this.#options;
    const round = (this.#round++).toString(36);
    const load = runLoad({
      apis,
      model: this.model,
      leases: this.leases,
      journal,
      // The number of the workload's draws depends on timing, and must not change the later choices of the
      // trial.
      random: random.fork(),
      workers,
      round,
      stopping,
      isEnding: () => isEnding,
    });
    await sleep(ms);
    isEnding = end !== undefined;
    await end?.(server);
    stopping.now = true;
    await load;
    if (journal.timeouts > 0) console.error(`${journal.timeouts} calls timed out; the disk may be stalling`);
    if (!isEnding && journal.open.size > 0) await writeBarrier(apis[0] as Api, journal, round);
    for (const api of apis) api.close();
    return journal;
  }

  /** Verifies the server after a restart. */
  async check(journal: Journal): Promise<Findings> {
    this.leases.restarted();
    return this.checkWithoutRestart(journal);
  }

  async checkWithoutRestart(journal: Journal): Promise<Findings> {
    const api = new Api((this.server as ServerProcess).url);
    try {
      const { model, leases } = this;
      const random = this.#options.random.fork();
      const found = await verify({ api, model, leases, random, before: this.#findings }, journal);
      this.totals.acknowledged += found.acknowledged;
      this.totals.openDone += found.openDone;
      this.totals.leaseEnds += found.leaseEnds;
      this.totals.revision = found.revision;
      this.#findings = found;
      return found;
    } finally {
      api.close();
    }
  }

  /** Checks that on an idle server all leases expire on time and their keys are deleted. */
  async checkLeasesEnd(): Promise<void> {
    const api = new Api((this.server as ServerProcess).url);
    const timeoutMs = this.leases.allGoneBy - performance.now();
    await eventually("all leases have expired", async () => (await api.leases()).length === 0, {
      timeoutMs,
      intervalMs: 200,
    });
    api.close();
    await this.checkWithoutRestart(new Journal());
  }
}

/**
 * Repeatedly kills the server under load and verifies it after each restart.
 * @throws WrongDataError on the first violation.
 */
export async function killTrials(options: KillOptions): Promise<KillTotals> {
  const { random } = options;
  const trial = new Trial(options);
  await trial.start(false);
  while (trial.totals.kills < options.kills) {
    const ms = random.chance(0.07) ? 3_000 + random.below(3_000) : 10 + random.below(700);
    const clean = random.chance(0.06);
    const journal = await trial.load(ms, async (server) => {
      if (clean) await server.stop(10_000);
      else await server.kill();
    });
    if (clean) trial.totals.terms++;
    else trial.totals.kills++;
    await trial.start(true);
    await trial.check(journal);
    progress(trial.totals);
  }
  await trial.checkLeasesEnd();
  await trial.server?.stop();
  return trial.totals;
}

function progress(totals: KillTotals): void {
  if (totals.kills % 10 !== 0) return;
  console.error(`${totals.kills} kills, revision ${totals.revision}, ${totals.acknowledged} acknowledged`);
}

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
