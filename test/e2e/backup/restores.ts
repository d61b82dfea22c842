/**
 * Restores random recovery points of a cluster under write load and compares them with what clients observed.
 */

import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { encode } from "../../../src/codec/messages.ts";
import { decodeRangeRequest } from "../../../src/codec/range.ts";
import { openStopped } from "../../../src/datadir/offline/open-stopped.ts";
import { finish } from "../../../src/lib/steps.ts";
import { MvccStore } from "../../../src/state/mvcc/store.ts";
import { decodedRange } from "../../../src/state/mvcc/testing/decode.ts";
import { mustExec } from "../../framework/exec.ts";
import type { Random } from "../../framework/random.ts";
import { type History, rowOf } from "./history.ts";
import type { Writers } from "./writers.ts";

interface Point {
  readonly time: string;
  readonly revision: number;
}

export interface ListedBackups {
  readonly chains: readonly {
    readonly from: Point;
    readonly to: Point;
    readonly snapshots: readonly string[];
  }[];
  readonly timelines: readonly {
    readonly id: string;
    readonly parent?: object;
    readonly memberName?: string;
    readonly keyId?: string;
  }[];
}

export async function listBackups(binary: string, target: string): Promise<ListedBackups> {
  // A server creates the directory with its first file, and the command fails until then.
  if (!target.startsWith("s3://") && !existsSync(target)) return { chains: [], timelines: [] };

  const { stdout } = await mustExec(binary, ["utl", "backups", "--from", target, "-w", "json"]);
  return JSON.parse(stdout);
}

export interface RestoresOptions {
  readonly binary: string;
  readonly dir: string;
  readonly target: string;
  readonly history: History;
  readonly writers: Writers;
  readonly random: Random;
}

export class Restores {
  readonly #options: RestoresOptions;
  #count = 0;
  /**
   * The largest gap between a requested recovery time and an earlier acknowledged write missing from that
   * restore.
   */
  lagMsMax = 0;

  constructor(options: RestoresOptions) {
    this.#options = options;
  }

  /** Restores to a random revision or time and verifies the result. */
  async one(): Promise<void> {
    const { binary, target, random, history } = this.#options;
    const { chains } = await listBackups(binary, target);
    const { from, to } = random.pick(chains);
    if (random.chance(0.5)) {
      const wanted = random.between(from.revision, to.revision);
      assert.equal(await this.#restore("--to-revision", String(wanted)), wanted);
      return;
    }
    const [first, last] = [Date.parse(from.time), Date.parse(to.time)];
    const atMs = random.between(first, last);
    const reached = await this.#restore("--to-time", new Date(atMs).toISOString());
    await history.reaches(reached);
    this.#compareTime(reached, atMs);
  }

  /** Restores, compares all keys and returns the restored revision. */
  async #restore(...pointArgs: readonly string[]): Promise<number> {
    const { binary, dir: baseDir, target, history } = this.#options;
    const dir = join(baseDir, `restored-${this.#count++}`);
    const args = ["utl", "restore", "--from", target, "--keep-revisions", "--data-dir", dir, ...pointArgs];
    const { stdout } = await mustExec(binary, args, { timeoutMs: 120_000 });
    const revision = Number(/, revision (\d+) /.exec(stdout)?.[1]);
    await history.reaches(revision);
    const expected = history.at(revision);
    assert.deepEqual(await keysOf(dir), expected, `${pointArgs.join(" ")} gave revision ${revision}`);
    rmSync(dir, { recursive: true });
    return revision;
  }

  /**
   * Asserts that the restore has no write that started after `atMs`, and measures how far it lags the writes
   * acknowledged before then.
   */
  #compareTime(revision: number, atMs: number): void {
    for (const write of this.#options.writers.writes) {
      const isIn = write.revision <= revision;
      if (isIn) assert.ok(write.startMs <= atMs, `revision ${write.revision} was started after ${atMs}`);
      else this.lagMsMax = Math.max(this.lagMsMax, atMs - write.endMs);
    }
  }
}

/** Reads the keys of a data directory in the format that `History` uses. */
export async function keysOf(dir: string): Promise<Map<string, string>> {
  const { backend, close } = await openStopped(dir, 1_000);
  try {
    const store = new MvccStore({ backend, leases: { has: () => false } });
    const zero = new Uint8Array(1);
    const all = decodeRangeRequest(encode("RangeRequest", { key: zero, range_end: zero }));
    return new Map(
      finish(decodedRange(store, all)).kvs.map(
        ({ key, value, createRevision, modRevision, version, lease }) => {
          const row = { value, create_revision: createRevision, mod_revision: modRevision, version, lease };
          return [Buffer.from(key).toString(), rowOf(row as never)];
        },
      ),
    );
  } finally {
    await close();
  }
}
