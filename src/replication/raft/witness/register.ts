/** The witness's record on its store: one request at a time, the latest result, and the voting rule. */
import { toError } from "../../../lib/caught.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { WitnessRecord, WitnessStore } from "./store.ts";

export const timeoutMs = 5_000;
/** Applies after a request that took longer than that. A new connection takes five round trips, of seconds each on a congested link. */
const longTimeoutMs = 15_000;
/** A well-formed ETag that no record has. */
const noVersion = `"${"0".repeat(32)}"`;
const ignoresConditions =
  "its store ignores conditional writes, so it could elect both members: use etcd, etclite, or an S3 server that supports If-Match";

/** A request for a vote. `id` is the witness that the candidate's configuration names, and `holder` is the candidate. */
export interface Ballot extends WitnessRecord {
  /** The term of the candidate's last entry. */
  readonly lastTerm: number;
}

function parseRecord(value: string): WitnessRecord | undefined {
  try {
    const { id, term, holder } = JSON.parse(value) as WitnessRecord;
    const isId = (text: unknown) => typeof text === "string" && /^[0-9a-f]{1,16}$/.test(text);
    return isId(id) && isId(holder) && Number.isSafeInteger(term) ? { id, term, holder } : undefined;
  } catch {
    return undefined;
  }
}

export class WitnessRegister {
  readonly #store: WitnessStore;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #version: string | undefined;
  #tail: Promise<unknown> = Promise.resolve();
  #nextRead: Promise<void> | undefined;
  #nextProbedId: string | undefined;
  #timeoutMs = timeoutMs;
  /** As of the latest request that succeeded. */
  record: WitnessRecord | undefined;
  /** Why the latest request failed; undefined if it succeeded. */
  error: string | undefined = "it has not responded yet";

  constructor(store: WitnessStore, { clock, logger }: { readonly clock: Clock; readonly logger: Logger }) {
    this.#store = store;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Rule 2 of src/raft/DESIGN.md, on the record as last seen. A missing record grants nothing. */
  allows({ id, term, holder, lastTerm }: Ballot): boolean {
    const { record } = this;
    return record?.id === id && term > record.term && (holder === record.holder || lastTerm > record.term);
  }

  /** Resolves with whether the witness has durably granted the ballot. Call `read` before. Never rejects. */
  async grant(ballot: Ballot): Promise<boolean> {
    const { id, term, holder } = ballot;
    return this.allows(ballot) && this.#swap(this.#version, { id, term, holder }).catch(() => false);
  }

  /**
   * Updates `record` and `error`. If the record is `probedId`'s, also sends a write whose condition must fail, which reveals a store
   * that is full or read-only before a vote needs it. Callers that wait for the same request share it. Never rejects.
   */
  read(probedId?: string): Promise<void> {
    this.#nextProbedId ??= probedId;
    this.#nextRead ??= this.#request(async (signal) => {
      const id = this.#nextProbedId;
      this.#nextRead = this.#nextProbedId = undefined;
      const stored = await this.#store.read(signal);
      const record = stored && parseRecord(stored.value);
      if (stored && !record) throw new Error("it holds other data: choose a location that is not in use");
      if (record && record.id === this.record?.id && record.term < this.record.term) {
        // It could elect a stale member.
        this.#logger.error("the witness's store was rolled back; deleting its record", {
          term: record.term,
          "expected-term": this.record.term,
          remedy:
            "run both members, which then create a new record. After restoring that store, delete all its records",
        });
        return this.#delete(signal);
      }
      [this.record, this.#version] = [record, stored?.version];
      if (record === undefined || record.id !== id) return;
      // Should it be written, this record grants nothing.
      if (await this.#store.swap(noVersion, JSON.stringify({ ...record, id: "0" }), signal))
        throw new Error(ignoresConditions);
    }).catch(() => {});
    return this.#nextRead;
  }

  /**
   * Replaces the record as last read with a new one, in three writes of which the last is stale and must fail.
   * @throws Error if the store fails, or ignores the condition.
   */
  async create(newRecord: () => WitnessRecord): Promise<WitnessRecord> {
    const write = async () => {
      const [version, record] = [this.#version, newRecord()];
      if (!(await this.#swap(version, record))) throw new Error("its record was changed by another writer");
      await this.read();
      return { version, record };
    };
    await write();
    const { version: stale, record } = await write();
    if (!(await this.#swap(stale, newRecord()))) return record;
    await this.delete();
    throw new Error(ignoresConditions);
  }

  /** Deleting is always safe, because a missing record grants nothing. */
  delete(): Promise<void> {
    return this.#request((signal) => this.#delete(signal));
  }

  async #delete(signal: AbortSignal): Promise<void> {
    await this.#store.delete(signal);
    this.record = this.#version = undefined;
  }

  #swap(version: string | undefined, record: WitnessRecord): Promise<boolean> {
    return this.#request(async (signal) => {
      const isWritten = await this.#store.swap(version, JSON.stringify(record), signal);
      if (isWritten) this.record = record;
      return isWritten;
    });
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
