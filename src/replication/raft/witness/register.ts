/** The witness's record on its store: one request at a time, the latest result, and the voting rule. */
import type { Message } from "../../../codec/raftpb/message.ts";
import { toError } from "../../../lib/caught.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { MemberId } from "../../../lib/ids.ts";
import type { Logger } from "../../../lib/logger.ts";
import { sleep } from "../../../lib/sleep.ts";
import { formatId } from "../../../state/membership/member.ts";
import type { RaftEnvironment } from "../options.ts";
import {
  formatRecords,
  parseRecords,
  ThrottledError,
  type Versioned,
  type WitnessRecord,
  type WitnessStore,
} from "./store.ts";

export const timeoutMs = 5_000;
/**
 * Applies after a request that took longer than `timeoutMs`. A new connection takes five round trips, of
 * seconds each on a congested link.
 */
const longTimeoutMs = 15_000;
/** A well-formed ETag that no record has. */
const noVersion = `"${"0".repeat(32)}"`;
const ignoresConditions =
  "its store ignores conditional writes, so it could elect both members: use etcd, etclite, or an S3 server that supports If-Match";
const racesConditions =
  "its store lets two concurrent conditional writes succeed, so it could elect both members: upgrade it or use another, and restart both members";
const rejectsConditions =
  "its store rejects a conditional write although the ETag is unchanged: use a server that supports If-Match";
/**
 * The pauses before a throttled request is repeated. Cloudflare R2 accepts one write per second to a key, so
 * the first two end just after that second, and the last one is longer than it.
 */
const throttlePausesMs = [300, 800, 1_500];
/** The pause after a round of the test in which a write was throttled. */
const throttledRoundPauseMs = 1_100;
/** Consecutive rounds in which every write is throttled, after which the test is left to the next check. */
const throttledRoundsMax = 3;
/** A server whose condition is not atomic has two winners in about 7 of 10 rounds. */
const raceRounds = 10;
/** On SeaweedFS, each loser adds a second to the round. */
const racers = 2;
/** Records at one location. The one that was written least recently is evicted. */
const recordsMax = 8;
/** A record of this term grants nothing. */
export const finalTerm = Number.MAX_SAFE_INTEGER;

/**
 * A request for a vote. `id` is the witness that the candidate's configuration names, and `holder` is the
 * candidate.
 */
export interface Ballot extends WitnessRecord {
  /** The candidate's last entry. */
  readonly lastTerm: number;
  readonly lastIndex: number;
}

export function ballotOf({ from, to, term, logTerm, index }: Message): Ballot {
  return { id: formatId(to), term, holder: formatId(from), lastTerm: logTerm, lastIndex: index };
}

export interface RegisterOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random64: () => bigint;
}

export class WitnessRegister {
  readonly #store: WitnessStore;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #random64: () => bigint;
  #stored: Versioned | undefined;
  /** All stored records, including those that count as missing. */
  #all: readonly WitnessRecord[] = [];
  /** Why the store is unfit. It is not tested again, because it would pass by chance in the end. */
  #defect: string | undefined;
  /** The rounds of concurrent writes that the store has passed for the next record, in all attempts. */
  #passedRounds = 0;
  #tail: Promise<unknown> = Promise.resolve();
  #nextRead: Promise<void> | undefined;
  #nextProbedId: string | undefined;
  #timeoutMs = timeoutMs;
  /** Why the latest request failed; undefined if it succeeded. */
  error: string | undefined = "it has not responded yet";

  constructor(store: WitnessStore, { clock, logger, random64 }: RegisterOptions) {
    this.#random64 = random64;
    this.#store = store;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** As of the latest request that succeeded, the latest first. */
  get records(): WitnessRecord[] {
    const isRetired = ({ store, term }: WitnessRecord) => store === undefined && term === finalTerm;
    return this.#all.filter((record) => record.store === this.#stored?.storeId || isRetired(record));
  }

  find(id: string | undefined): WitnessRecord | undefined {
    return this.records.find((record) => record.id === id);
  }

  /** Rules 2 and 10 of src/raft/DESIGN.md, on the record as last seen. A missing record grants nothing. */
  allows({ id, term, holder, lastTerm, lastIndex }: Ballot): boolean {
    const record = this.find(id);
    if (record === undefined || term <= record.term) return false;

    const wasRolledBack = lastTerm < (record.pairedTerm ?? 0);
    if (wasRolledBack) return false;
    if (holder === record.holder || lastTerm > record.term) return true;

    // Any other candidate needs exactly the log with which the holder has stopped.
    const { released } = record;
    if (released === undefined) return false;
    const releasedIndex = released.after.index + released.terms.length;
    return lastTerm === record.term && lastIndex === releasedIndex;
  }

  /** Resolves with whether the witness has durably granted the ballot. Call `read` before. Never rejects. */
  async grant(ballot: Ballot): Promise<boolean> {
    if (!this.allows(ballot)) return false;

    const { id, term, holder } = ballot;
    return this.write({ ...this.find(id)!, term, holder, released: undefined }).catch(() => false);
  }

  /** Resolves with false if the location has changed since the latest `read`. */
  write(record: WitnessRecord): Promise<boolean> {
    const version = this.#stored?.version;
    const records = this.#with(record);
    return this.#request((signal) => this.#swap(version, records, signal));
  }

  /**
   * Updates `records` and `error`. If there is a record of `probedId`, also sends a write whose condition
   * must fail, which reveals a store that is full or read-only before a vote needs it. Callers that wait for
   * the same request share it. Never rejects.
   */
  read(probedId?: string): Promise<void> {
    this.#nextProbedId ??= probedId;
    this.#nextRead ??= this.#request(async (signal) => {
      const id = this.#nextProbedId;
      this.#nextRead = undefined;
      this.#nextProbedId = undefined;

      await this.#read(signal);
      const record = this.find(id);
      if (record === undefined) return;

      // A record that is in use must not be evicted, so it moves to the front.
      const isNearEviction = this.#all.indexOf(record) >= recordsMax / 2;
      if (isNearEviction) {
        await this.#swap(this.#stored!.version, this.#with(record), signal);
        return;
      }

      const isWritten = await this.#swap(noVersion, this.#with(this.#placeholder(record)), signal);
      if (isWritten) throw new Error(ignoresConditions);
    }).catch(() => {});
    return this.#nextRead;
  }

  /**
   * Writes `record` in place of a placeholder that grants nothing. A write on the condition that there is no
   * record could arrive after the next deletion, and roll the witness back.
   * @param isValid Called once the placeholder is stored.
   * @throws Error if the store fails, or another writer interferes.
   */
  async create(record: WitnessRecord, isValid = () => true): Promise<void> {
    await this.#reserve(record);
    if (!isValid()) return;

    const isWritten = await this.write({ ...record, store: this.#stored!.storeId });
    if (!isWritten) throw new Error("its record was changed by another writer");
    this.#passedRounds = 0;
  }

  /**
   * Sends concurrent writes and a stale one, all of placeholders for `record`.
   * @throws Error if the store fails, or accepts too many of them.
   */
  async testConditions(record: WitnessRecord): Promise<void> {
    if (this.#defect !== undefined) throw new Error(this.#defect);

    await this.#reserve(record);
    const staleVersion = this.#stored!.version;
    await this.#reserve(record);
    const acceptsStale = await this.#request(async (signal) => {
      const isWritten = await this.#swap(staleVersion, this.#with(this.#placeholder(record)), signal);
      await this.#read(signal);
      return isWritten;
    });
    if (acceptsStale) this.#defect = ignoresConditions;
    else if (this.#store.mayRace) await this.#testRaces(record);
    if (this.#defect === undefined) return;

    await this.delete(record.id);
    throw new Error(this.#defect);
  }

  /** Runs the rounds that the store has yet to pass, and sets `#defect` if one has two winners. */
  async #testRaces(record: WitnessRecord): Promise<void> {
    let throttledRounds = 0;
    while (this.#passedRounds < raceRounds) {
      const results = await this.#request((signal) => this.#race(record, signal));
      const winners = results.filter((result) => result === true);
      if (winners.length > 1) {
        this.#defect = racesConditions;
        return;
      }

      // A throttled write has not won. But if all are throttled, the store has tested no condition.
      const throttled = results.filter((result) => result instanceof ThrottledError);
      if (throttled.length < racers) {
        this.#passedRounds++;
        throttledRounds = 0;
      } else {
        throttledRounds++;
        if (throttledRounds === throttledRoundsMax) throw throttled[0];
      }
      if (throttled.length > 0) await sleep(this.#clock, throttledRoundPauseMs);
    }
  }

  /** Sends concurrent writes on one condition. Resolves with whether each succeeded, or was throttled. */
  async #race(record: WitnessRecord, signal: AbortSignal): Promise<(boolean | ThrottledError)[]> {
    const version = this.#stored?.version;
    const swap = () => {
      const value = formatRecords(this.#with(this.#placeholder(record)));
      return this.#store.swap(version, value, signal).catch((error: unknown) => {
        if (error instanceof ThrottledError) return error;
        throw error;
      });
    };

    const results = await Promise.all(Array.from({ length: racers }, swap));
    await this.#read(signal);
    return results;
  }

  delete(id: string): Promise<void> {
    return this.#request(async (signal) => {
      await this.#read(signal);
      const rest = this.#all.filter((record) => record.id !== id);
      await this.#keepOnly(rest, this.#stored?.version, signal);
    });
  }

  /** Stores a new placeholder for `record`, and reads it back. */
  async #reserve(record: WitnessRecord): Promise<void> {
    const placeholder = this.#placeholder(record);
    const version = this.#stored?.version;
    const isWritten = await this.write(placeholder);
    await this.#request((signal) => this.#read(signal));

    const isStored = this.#all.some(({ store }) => store === placeholder.store);
    if (isStored) return;

    const isUnchanged = version !== undefined && this.#stored?.version === version;
    if (isUnchanged && !isWritten) throw new Error(rejectsConditions);
    throw new Error(
      this.#stored === undefined
        ? "its store does not create the record. In a versioned bucket, remove the key's delete marker or choose another key"
        : "its record was changed by another writer",
    );
  }

  #placeholder({ id, holder }: WitnessRecord): WitnessRecord {
    return { id, term: finalTerm, holder, store: `none:${this.#random64().toString(16)}` };
  }

  /** The records to store, with `record` as the latest. */
  #with(record: WitnessRecord): WitnessRecord[] {
    return [record, ...this.#all.filter(({ id }) => id !== record.id)].slice(0, recordsMax);
  }

  async #read(signal: AbortSignal): Promise<void> {
    const stored = await this.#paced(() => this.#store.read(signal), signal);
    const all = stored ? parseRecords(stored.value) : [];
    if (all === undefined)
      throw new Error(
        "it holds other data: choose a location that is not in use, or use the version of etclite that wrote it",
      );

    const intact = all.filter(({ id, term }) => term >= (this.find(id)?.term ?? 0));
    if (intact.length === all.length) {
      this.#all = all;
      this.#stored = stored;
      return;
    }

    // A record whose term has decreased could elect a stale member.
    this.#logger.error("the witness's store was rolled back; deleting its record", {
      remedy: "the leader writes a new record. After restoring that store, delete all its records",
    });
    await this.#keepOnly(intact, stored!.version, signal);
  }

  async #keepOnly(records: WitnessRecord[], version: string | undefined, signal: AbortSignal): Promise<void> {
    if (records.length === 0) {
      await this.#paced(() => this.#store.delete(signal), signal);
      this.#all = [];
      this.#stored = undefined;
      return;
    }

    const isWritten = await this.#swap(version, records, signal);
    if (!isWritten) throw new Error("its record was changed by another writer");
  }

  async #swap(version: string | undefined, records: WitnessRecord[], signal: AbortSignal): Promise<boolean> {
    const isWritten = await this.#paced(
      () => this.#store.swap(version, formatRecords(records), signal),
      signal,
    );
    if (isWritten) this.#all = records;
    return isWritten;
  }

  /** Repeats a throttled call. Otherwise a vote would always fail on R2 if a probe has just preceded it. */
  async #paced<T>(call: () => Promise<T>, signal: AbortSignal): Promise<T> {
    for (const pauseMs of throttlePausesMs) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof ThrottledError)) throw error;
        await sleep(this.#clock, pauseMs, signal).catch(() => Promise.reject(error));
      }
    }
    return call();
  }

  /** Requests do not overlap, so a response is never older than the previous one. */
  #request<T>(send: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const result = this.#tail.then(async () => {
      const abort = new AbortController();
      const startMs = this.#clock.monotonicMs();
      const timer = this.#clock.after(this.#timeoutMs, () => abort.abort(new Error("request timed out")));
      try {
        const response = await send(abort.signal);
        this.error = undefined;
        return response;
      } catch (error) {
        this.error = toError(error).message;
        throw error;
      } finally {
        timer.cancel();
        const isSlow = abort.signal.aborted || this.#clock.monotonicMs() - startMs > timeoutMs;
        this.#timeoutMs = isSlow ? longTimeoutMs : timeoutMs;
      }
    });
    this.#tail = result.catch(() => {});
    return result;
  }
}

/**
 * Makes witness `id` elect no member any more. Deleting its record would not do, because a solo leader writes
 * it again. Logs a warning if that fails.
 */
export async function retireRecord(options: RaftEnvironment, id: MemberId): Promise<void> {
  const { witnessStore, logger } = options;
  const warn = (reason: string) =>
    logger.warn("could not retire the witness's record; do not start the former peer with its data", {
      reason,
    });
  if (witnessStore === undefined) return warn("this member runs without --witness");

  const register = new WitnessRegister(witnessStore, options);
  await register.read();
  if (register.error !== undefined) return warn(register.error);

  const retired = { id: formatId(id), term: finalTerm, holder: "0" };
  const isWritten = await register.write(retired).catch(() => false);
  if (!isWritten) warn(register.error ?? "another writer has changed it");
}
