/** Sliding sessions, for any framework. See ../../docs/clients/from-redis.md. */
import type { KeyValues } from "etclite/client";

interface Stored<Data> {
  readonly data: Data;
  /** Unix time. It saves each request the two further reads of `kv.ttl`. */
  readonly extendedAtMs: number;
}

export class Sessions<Data> {
  readonly #kv: KeyValues;
  readonly #ttlSeconds: number;

  /** A session ends once it has been idle for 90 to 100% of `ttlSeconds`. */
  constructor(kv: KeyValues, ttlSeconds: number) {
    this.#kv = kv;
    this.#ttlSeconds = ttlSeconds;
  }

  async create(id: string, data: Data): Promise<void> {
    await this.#kv.putJson(id, { data, extendedAtMs: Date.now() }, { ttlSeconds: this.#ttlSeconds });
  }

  /** Returns a session's data and extends the session, or returns undefined if it has ended. */
  async read(id: string): Promise<Data | undefined> {
    const stored = await this.#kv.getJson<Stored<Data>>(id);
    if (stored === undefined) return undefined;

    // With `connect()`, a restart of the server gives the key its full TTL again.
    const nowMs = Date.now();
    const passedSeconds = (nowMs - stored.extendedAtMs) / 1000;
    if (passedSeconds >= this.#ttlSeconds) return undefined;

    // An extension is a durable write, so most requests skip it.
    if (passedSeconds < this.#ttlSeconds / 10) return stored.data;

    // Unlike a put, `expire` cannot undo a concurrent logout.
    const exists = await this.#kv.expire(id, this.#ttlSeconds);
    return exists ? this.#change(id, { extendedAtMs: nowMs }) : undefined;
  }

  /** Replaces a session's data. Does nothing if the session has ended. */
  async save(id: string, data: Data): Promise<void> {
    await this.#change(id, { data });
  }

  async destroy(id: string): Promise<void> {
    await this.#kv.delete(id);
  }

  /** An update keeps the key's expiry, and this one does not create the key. */
  async #change(id: string, fields: Partial<Stored<Data>>): Promise<Data | undefined> {
    const changed = await this.#kv.updateJson<Stored<Data>>(
      id,
      (stored) => stored && { ...stored, ...fields },
    );
    return changed?.data;
  }
}
