/** A guest that never takes over, and so needs no settings: `etclite ctl` with an endpoint `dir://PATH`. */
import { resolve } from "node:path";
import type { CallChannel, OpenCall, StreamListener } from "../../client/call-channel.ts";
import { pause } from "../../client/waiting.ts";
import { silentLogger } from "../../lib/logger.ts";
import { holdProcess } from "../../runtime/process/lifetime.ts";
import { type ChannelStore, LocalChannel } from "../local-channel.ts";
import type { CallHead } from "../role.ts";
import { currentRecord, pollIntervalMs, tryAttach } from "./find-role.ts";
import type { Guest } from "./guest.ts";
import { isObstacle, obstacles } from "./obstacles.ts";
import { ProcessesDir } from "./processes-dir.ts";

const noHolder =
  "no application that this user can reach has it open; check that this path is its dataDir, start the " +
  "application, and run this command as its user and with its /tmp, such as in its container";
const exclusive = "its holder has listeners or a cluster, so it accepts no guests; use its client URL";
const silent = "its holder is blocked or still starting; try again, or raise --dial-timeout";

export class Visitor implements ChannelStore {
  /** As with a port, a call waits for the next holder within its own time limit. */
  readonly hasEnded = false;
  readonly waitsFor = undefined;
  readonly #dataDir: string;
  readonly #timeoutMs: number | undefined;
  /** Undefined between two holders. */
  #guest: Guest | undefined;
  #isSearching = false;
  #change = Promise.withResolvers<void>();

  private constructor(dataDir: string, timeoutMs: number | undefined) {
    this.#dataDir = dataDir;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Connects to the holder of `dataDir`, and changes no file. Resolves with a function that creates channels.
   * When a holder ends, their open calls fail with `stopped`, and later calls go to its successor.
   * @throws Error if no holder has accepted the connection within `timeoutMs`.
   */
  static async connect(dataDir: string, timeoutMs: number | undefined): Promise<() => CallChannel> {
    const visitor = new Visitor(dataDir, timeoutMs);
    const releaseProcess = holdProcess();
    const problem = await visitor.#attach().finally(releaseProcess);
    if (problem !== undefined)
      throw new Error(`cannot connect to the store in ${resolve(dataDir)}: ${problem}`);

    return () => new LocalChannel(visitor);
  }

  /** Resolves with the reason of a failure. */
  async #attach(): Promise<string | undefined> {
    const dir = ProcessesDir.find(this.#dataDir);
    const record = dir && currentRecord(dir);
    if (dir === undefined || record === undefined) return noHolder;
    if (record.obstacle === obstacles.exclusive) return exclusive;
    if (record.address === undefined) return record.obstacle ?? noHolder;

    const listener = { onChange: () => this.#notify() };
    const { signal } = new AbortController();
    const search = {
      settings: undefined,
      owner: undefined,
      logger: silentLogger,
      listener,
      signal,
      timeoutMs: this.#timeoutMs,
    };
    const outcome = await tryAttach(search, dir, record.address);
    if (outcome === undefined) return noHolder;
    if (isObstacle(outcome)) return outcome.reason === obstacles.silent ? silent : outcome.reason;

    this.#guest = outcome;
    void outcome.disconnected.then((writes) => {
      this.#guest = undefined;
      for (const write of writes) write.complete("unknown");
      this.#notify();
    });
    return undefined;
  }

  get isServing(): boolean {
    return this.#guest?.isServing ?? false;
  }

  failure(): undefined {}

  openNow(head: CallHead, listener: StreamListener): OpenCall | undefined {
    return this.#guest?.openNow(head, listener);
  }

  untilChange(timeoutMs: number, signal: AbortSignal): Promise<void> {
    if (this.#guest === undefined && !this.#isSearching) void this.#search();
    return pause(timeoutMs, signal, this.#change.promise);
  }

  /** Makes one attempt. The calls that still wait afterwards start the next one. */
  async #search(): Promise<void> {
    this.#isSearching = true;
    await pause(pollIntervalMs);

    // The directory may be moved or replaced during the attempt.
    await this.#attach().catch(() => {});
    this.#isSearching = false;
    this.#notify();
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }
}
