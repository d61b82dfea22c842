/**
 * Performs the Raft core's reads of the WAL (`Ready.logReads`), with one cursor for each follower that is
 * catching up.
 */
import { EntriesGoneError } from "../../codec/entry-record.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { LogRead, LogReadResult } from "../../raft/log/raft-log.ts";
import { formatId } from "../../state/membership/member.ts";
import type { EntryCursor, Wal } from "../../storage/wal/wal.ts";

/** Raft ticks after which an unused cursor and its buffer are released. */
const idleTicksMax = 50;

export class LogReads {
  readonly #wal: Wal;
  readonly #logger: Logger;
  readonly #storeBytes: () => number;
  /** Idle cursors by follower. A cursor is removed from this map during a read, so reads never share one. */
  readonly #idle = new Map<MemberId, { readonly cursor: EntryCursor; ticks: number }>();

  /** `storeBytes` returns the size of the database, as an estimate of that of a snapshot. */
  constructor(wal: Wal, logger: Logger, storeBytes: () => number) {
    this.#storeBytes = storeBytes;
    this.#wal = wal;
    this.#logger = logger;
  }

  /**
   * Never rejects. Resolves to undefined if the entries cannot be read or cost too much; the follower then
   * gets a snapshot.
   */
  async read({
    to,
    after,
    prevTerm,
    last,
    bytesMax,
    isOptional,
  }: LogRead): Promise<LogReadResult | undefined> {
    const known = this.#idle.get(to)?.cursor;
    this.#idle.delete(to);
    const cursor = known ?? this.#wal.openCursor!();
    const fields = { to: formatId(to), "after-index": after };
    try {
      const result = await cursor.read(after, last, bytesMax, prevTerm);
      if (isOptional && cursor.remainingBytes > this.#storeBytes()) return undefined;
      if (known === undefined) this.#logger.info("sending entries from the WAL to a lagging member", fields);
      this.#idle.set(to, { cursor, ticks: 0 });
      return result;
    } catch (error) {
      if (!(error instanceof EntriesGoneError)) {
        this.#logger.warn("failed to read the WAL for a lagging member", {
          ...fields,
          error: (error as Error).message,
        });
      }
      return undefined;
    }
  }

  tick(): void {
    for (const [member, idle] of this.#idle) if (++idle.ticks > idleTicksMax) this.#idle.delete(member);
  }
}
