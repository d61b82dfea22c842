/**
 * Injects repeated power failures during a server's first start on a data directory, and one more after it
 * has started.
 */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../../framework/ports.ts";
import { type ServerOptions, ServerProcess } from "../../framework/server-process.ts";
import { Api } from "../crash/api.ts";
import { WrongDataError } from "../crash/model.ts";
import { checkDir } from "./checks.ts";
import { createLossStats, formatLossStats, PowerDisk } from "./power-disk.ts";
import type { TrialOptions } from "./trial-options.ts";

export interface FirstStarts {
  /** Directory with the initial disk contents. The disk is empty by default. */
  readonly from?: string;
  /** Verifies the started server. Throws on a violation. */
  readonly check?: (api: Api) => Promise<void>;
}

export async function firstStarts(options: TrialOptions, { from, check }: FirstStarts = {}): Promise<string> {
  const { dir, losses, random } = options;
  const lossStats = createLossStats();
  const totals = { losses: 0, dataDirs: 0, interrupted: 0 };
  // Number of disk operations in a first start; known once one has completed.
  let changes = 0;
  while (totals.losses < losses) {
    const trialDir = join(dir, `${++totals.dataDirs}`);
    mkdirSync(trialDir, { recursive: true });
    const disk = new PowerDisk({ ...options, dir: trialDir, from, lossStats });
    const first = new FirstStart(disk, await serverOptions(options.binary, trialDir, random.chance(0.5)));
    try {
      while (changes > 0 && disk.losses < 3 && random.chance(0.8)) {
        // Favour the first few operations, which create the directories.
        const at = random.below(random.chance(0.3) ? 5 : changes);
        if (random.chance(0.4)) await first.interrupt("kill", at);
        else {
          await first.interrupt("loss", at);
          totals.interrupted++;
        }
      }
      const changeCount = await first.finish(check);
      if (changes === 0) changes = changeCount;
    } finally {
      await first.end();
    }
    totals.losses += disk.losses;
    rmSync(trialDir, { recursive: true });
  }
  return (
    `${totals.losses} power failures, ${totals.interrupted} of them during a first start on one of ` +
    `${totals.dataDirs} data directories; a first start takes ${changes} disk operations; ${formatLossStats(lossStats)}`
  );
}

/** With `withCertificates`, the first start also generates peer TLS certificates. */
async function serverOptions(binary: string, dir: string, withCertificates: boolean): Promise<ServerOptions> {
  const [clientPort, peerPort] = [await freePort(), await freePort()];
  if (!withCertificates) return { binary, dir, clientPort, peerPort };
  const peerUrl = `https://127.0.0.1:${peerPort}`;
  const flags = [
    "--peer-auto-tls",
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=suite=${peerUrl}`,
  ];
  return { binary, dir, clientPort, peerPort, flags };
}

class FirstStart {
  readonly #disk: PowerDisk;
  readonly #options: ServerOptions;
  #server: ServerProcess | undefined;

  constructor(disk: PowerDisk, options: ServerOptions) {
    this.#disk = disk;
    this.#options = options;
  }

  async #start(): Promise<ServerProcess> {
    await this.#disk.on();
    this.#server = await ServerProcess.start(this.#options);
    return this.#server;
  }

  async #withApi<T>(call: (api: Api) => Promise<T>): Promise<T> {
    const api = new Api(this.#server!.url);
    try {
      return await call(api);
    } finally {
      api.close();
    }
  }

  /** Starts the server, then kills it or cuts its power after `changes` disk operations. */
  async interrupt(by: "kill" | "loss", changes: number): Promise<void> {
    const server = await this.#start();
    const point = { changes, ms: 3_000 };
    if (by === "kill") await this.#disk.killOnly(server, point);
    else await this.#disk.cutPower(server, point);
  }

  /**
   * Completes the start and checks that a write survives another power failure. Returns the number of disk
   * operations.
   */
  async finish(check: FirstStarts["check"]): Promise<number> {
    const server = await this.#start();
    await server.ready();
    const value = "the first";
    await this.#withApi(async (api) => {
      await check?.(api);
      await api.change([{ key: "new", value, lease: 0n }]);
    });
    const changeCount = await this.#disk.cutPower(server, { changes: 0, ms: 0 });
    await checkDir(this.#options.binary, this.#disk.left);
    await (await this.#start()).ready();
    const found = await this.#withApi((api) => api.getRow("new"));
    if (found?.value !== value)
      throw new WrongDataError(`unexpected value of the first write: ${found?.value}`);
    return changeCount;
  }

  async end(): Promise<void> {
    await this.#server?.kill();
    await this.#disk.off();
  }
}
