/**
 * Counts the repairs during which the process was killed, so that a supervisor does not repeat them for ever.
 * A repair is counted before it starts, and is taken off again when it ends in any other way.
 */

import { join } from "node:path";
import { abortable } from "../lib/aborted.ts";
import { replaceFile } from "../lib/disk.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import { encodeState } from "../lib/state-file.ts";
import { currentBoot, isSameBoot } from "../runtime/boot.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { readState } from "../runtime/files/read-state.ts";
import { systemMemory } from "../runtime/memory/system-memory.ts";
import { names } from "./layout.ts";

/** One kill may be an operator's. */
const killsMax = 2;

/** By the action of the recovery's step. */
type Kills = Readonly<Record<string, number>>;

/** The kills count only for as long as these hold. */
export interface Circumstances {
  readonly boot: string;
  /** The memory that the operating system allows the process. */
  readonly memoryBytes: number;
}

const ofThisProcess = (): Circumstances => ({ boot: currentBoot(), memoryBytes: systemMemory().bytes });

/** No method rejects because of the file: a member with a full or failing disk must still try to heal. */
export class KilledRepairs {
  readonly #stores: string;
  readonly #circumstances: () => Circumstances;

  constructor(stores: string, circumstances = ofThisProcess) {
    this.#stores = stores;
    this.#circumstances = circumstances;
  }

  /**
   * Resolves with the reason why the step `action`, or by default any step, would probably be killed again.
   * Undefined if there is none.
   */
  async obstacle(action?: string): Promise<string | undefined> {
    const kills = await this.#read();
    const count = action === undefined ? Math.max(0, ...Object.values(kills)) : (kills[action] ?? 0);
    if (count < killsMax) return undefined;

    const limit = humanBytes(this.#circumstances().memoryBytes);
    return (
      `the process was killed during ${count} repairs, probably because of the memory limit of ${limit}; ` +
      "it tries again once that limit has risen, or after a reboot. Or stop it, and run `etclite utl repair`"
    );
  }

  /**
   * Runs the step `action`, which counts as killed until `work` has settled or `signal` has requested a
   * shutdown. On a slow disk, the process may have to exit before the step has ended.
   */
  async track<T>(action: string, work: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    const kills = await this.#read();
    await this.#write({ ...kills, [action]: (kills[action] ?? 0) + 1 });

    const result = work();
    await abortable(result, signal).catch(() => {});
    await this.#write(kills);
    return result;
  }

  /** Call it after a repair has succeeded. */
  clear(): Promise<void> {
    return this.#write({});
  }

  get #path(): string {
    return join(this.#stores, names.killedRepairs);
  }

  async #read(): Promise<Kills> {
    const stored = await readState<Circumstances & { kills: Kills }>(nodeDisk, this.#path).catch(() => {});
    if (stored?.value === undefined) return {};

    const { boot, memoryBytes } = this.#circumstances();
    const stillHold = isSameBoot(stored.value.boot, boot) && memoryBytes <= stored.value.memoryBytes;
    return stillHold ? stored.value.kills : {};
  }

  async #write(kills: Kills): Promise<void> {
    const text = encodeState({ ...this.#circumstances(), kills });
    const written =
      Object.keys(kills).length === 0
        ? rm(this.#path, { force: true })
        : replaceFile(nodeDisk, this.#stores, names.killedRepairs, text);
    await written.catch(() => {});
  }
}
