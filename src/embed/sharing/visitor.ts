/** A guest that never takes over, and so needs no settings: `etclite ctl` with an endpoint `dir://PATH`. */
import { resolve } from "node:path";
import type { CallChannel, OpenCall, StreamListener } from "../../client/call-channel.ts";
import { pause } from "../../client/waiting.ts";
import { silentLogger } from "../../lib/logger.ts";
import { holdProcess } from "../../lib/runtime/process/lifetime.ts";
import { type ChannelStore, LocalChannel } from "../local-channel.ts";
import type { CallHead } from "../role.ts";
import { currentRecord, tryAttach } from "./find-role.ts";
import type { Guest } from "./guest.ts";
import { isObstacle, obstacles } from "./obstacles.ts";
import { ProcessesDir } from "./processes-dir.ts";

const noHolder =
  "no application that this user can reach has it open; check that this path is its dataDir, start the " +
  "application, and run this command as its user and with its /tmp, such as in its container";
const exclusive = "its holder has listeners or a cluster, so it accepts no guests; use its client URL";
const silent = "its holder is blocked or still starting; try again, or raise --dial-timeout";

export class Visitor implements ChannelStore {
  readonly waitsFor = undefined;
  #guest!: Guest;
  #change = Promise.withResolvers<void>();
  #failure: Error | undefined;

  private constructor() {}

  /**
   * Connects to the holder of `dataDir`, and changes no file. Resolves with a function that creates channels.
   * Their calls fail with `stopped` once that holder has ended.
   * @throws Error if no holder has accepted the connection within `timeoutMs`.
   */
  static async connect(dataDir: string, timeoutMs: number | undefined): Promise<() => CallChannel> {
    const visitor = new Visitor();
    const releaseProcess = holdProcess();
    const problem = await visitor.#attach(dataDir, timeoutMs).finally(releaseProcess);
    if (problem !== undefined)
      throw new Error(`cannot connect to the store in ${resolve(dataDir)}: ${problem}`);

    return () => new LocalChannel(visitor);
  }

  /** Resolves with the reason of a failure. */
  async #attach(dataDir: string, timeoutMs: number | undefined): Promise<string | undefined> {
    const dir = ProcessesDir.find(dataDir);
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
      timeoutMs,
    };
    const outcome = await tryAttach(search, dir, record.address);
    if (outcome === undefined) return noHolder;
    if (isObstacle(outcome)) return outcome.reason === obstacles.silent ? silent : outcome.reason;

    this.#guest = outcome;
    void outcome.disconnected.then((writes) => {
      this.#failure = new Error("the holder of the store has ended");
      for (const write of writes) write.complete("unknown");
      this.#notify();
    });
    return undefined;
  }

  get isServing(): boolean {
    return this.#guest.isServing;
  }

  get hasEnded(): boolean {
    return this.#failure !== undefined;
  }

  failure(): Error | undefined {
    return this.#failure;
  }

  openNow(head: CallHead, listener: StreamListener): OpenCall | undefined {
    return this.#guest.openNow(head, listener);
  }

  untilChange(timeoutMs: number, signal: AbortSignal): Promise<void> {
    return pause(timeoutMs, signal, this.#change.promise);
  }

  #notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }
}
