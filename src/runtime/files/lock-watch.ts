/**
 * Notices that this process has lost its fcntl lock on a file. Linux only: /proc/self/fdinfo lists the locks
 * of a descriptor, and reading that opens no file whose close would release one.
 */
import { readFileSync } from "node:fs";
import { readdir, readlink } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import type { Timer } from "../../lib/clock.ts";
import { systemClock } from "../system-clock.ts";
import { unlessMissing } from "./exists.ts";
import { resolveLinks } from "./mounts.ts";

const checkIntervalMs = 2_000;
/** A process that only tests the lock holds it for a moment. */
const retryDelaysMs = [20, 100];
/** A kernel that has shown no lock after this many new ones does not list locks, as in some sandboxes. */
const unconfirmedMax = 3;

/** "taken": another process has the lock, or has had it. "gone": the path leads to another file. */
export type Relocked = "locked" | "taken" | "gone";

export interface WatchedLock {
  readonly path: string;
  /** Closes the file and locks it again. After an error, the next check repeats the call. */
  relock(): Relocked;
  /** Ends the watch. Without it, each check tries again. */
  readonly onTaken: (() => void) | undefined;
}

export class LockWatch {
  readonly #lock: WatchedLock;
  /** Resolved at once, because the working directory may change. */
  readonly #realPath: Promise<string>;
  #timer: Timer | undefined;
  /** The descriptor that had the lock at the last check. */
  #descriptor: string | undefined;
  #hasSeenLock = false;
  #relockCount = 0;
  #isStopped = false;

  constructor(lock: WatchedLock) {
    this.#lock = lock;
    this.#realPath = resolveLinks(lock.path);
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    this.#timer = systemClock.after(checkIntervalMs, async () => {
      // A failure, as without /proc or a free descriptor, proves nothing.
      await this.#check().catch(() => {});
      if (!this.#isStopped) this.#schedule();
    });
  }

  async #check(): Promise<void> {
    if (await this.#isHeld()) return;
    if (!this.#hasSeenLock && this.#relockCount >= unconfirmedMax) return this.stop();

    const outcome = await this.#relock();
    if (outcome === "gone") this.stop();
    if (outcome === "locked") {
      this.#relockCount++;
      await this.#isHeld();
    }

    const { onTaken } = this.#lock;
    if (outcome !== "taken" || onTaken === undefined) return;
    this.stop();
    onTaken();
  }

  /** Resolves with undefined if the lock has been released meanwhile. */
  async #relock(): Promise<Relocked | undefined> {
    for (const delayMs of retryDelaysMs) {
      if (this.#isStopped) return undefined;

      const outcome = this.#lock.relock();
      if (outcome !== "taken") return outcome;
      await sleep(delayMs, undefined, { ref: false });
    }
    return this.#isStopped ? undefined : this.#lock.relock();
  }

  async #isHeld(): Promise<boolean> {
    if (this.#descriptor !== undefined && hasLock(this.#descriptor)) return true;

    this.#descriptor = undefined;
    this.#descriptor = await findLockingDescriptor(await this.#realPath);
    this.#hasSeenLock ||= this.#descriptor !== undefined;
    return this.#descriptor !== undefined;
  }
}

const hasLock = (descriptor: string): boolean =>
  /^lock:.* POSIX /m.test(readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8"));

async function findLockingDescriptor(realPath: string): Promise<string | undefined> {
  for (const descriptor of await readdir("/proc/self/fd")) {
    const target = await unlessMissing(readlink(`/proc/self/fd/${descriptor}`));
    if (target === realPath && hasLock(descriptor)) return descriptor;
  }
  return undefined;
}
