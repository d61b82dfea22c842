/**
 * Reports a copy of `member/snap/db` alone. That is a backup of a running etcd member, but here the file has
 * no data. A copy of the entire directory reads the file too, and differs in that it lists `etclite`.
 */
import { basename } from "node:path";
import { databaseIn, snapDirIn } from "../../datadir/etcd-guard-file.ts";
import { storesDirIn } from "../../datadir/layout.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import { watchReads } from "../../runtime/files/watch-reads.ts";

const pollIntervalMs = 5000;
/** A copy of the directory may reach the file this long after it has listed the databases. */
const copyMsMax = 10 * 60_000;
/** Outlasts the interval of a nightly job. */
const noticeMs = 25 * 3_600_000;

const remedy = "save backups with `etcdctl snapshot save` or --backup-to";

export class CopyWatch {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, "monotonicMs">;
  #listedMs = Number.NEGATIVE_INFINITY;
  #copiedMs = Number.NEGATIVE_INFINITY;
  /** Whether the last poll has found a read that no listing explains yet. */
  #isSuspected = false;

  constructor(logger: Logger, clock: Pick<Clock, "monotonicMs">) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Polls until `stop` is called. Returns undefined where `watchReads` is unavailable. */
  start(memberDir: string, timers: Pick<Clock, "after">): { stop(): void } | undefined {
    const reads = watchReads(snapDirIn(memberDir));
    if (reads === undefined) return undefined;

    const poll = () => {
      timer = timers.after(pollIntervalMs, poll);
      const names = reads.poll();
      this.#update(names.has(basename(databaseIn(memberDir))), names.has(basename(storesDirIn(memberDir))));
    };
    let timer = timers.after(pollIntervalMs, poll);

    const stop = () => {
      timer.cancel();
      reads.stop();
    };
    return { stop };
  }

  #update(wasRead: boolean, wasListed: boolean): void {
    const nowMs = this.#clock.monotonicMs();
    if (wasListed) this.#listedMs = nowMs;

    const isCopy = this.#isSuspected && !wasListed;
    this.#isSuspected = wasRead && nowMs - this.#listedMs > copyMsMax;
    if (!isCopy) return;

    this.#copiedMs = nowMs;
    this.#logger.error("member/snap/db was read, but a copy of it has no data while the member runs", {
      remedy,
    });
  }

  /** For `ctl status`. This is no problem, because an operator may have read the file by hand. */
  get notices(): string[] {
    const isRecent = this.#clock.monotonicMs() - this.#copiedMs < noticeMs;
    const text = `its member/snap/db was read, but a copy of that file has no data while the member runs; ${remedy}`;
    return isRecent ? [text] : [];
  }
}
