/** Sliding sessions, for any framework. See ../../docs/clients/from-redis.md. */
import type { KeyValues } from "etclite/client";

export class Sessions<Data> {
  readonly #kv: KeyValues;
  readonly #ttlSeconds: number;

  /** A session ends once it has been idle for 90 to 100% of `ttlSeconds`. */
  constructor(kv: KeyValues, ttlSeconds: number) {
    this.#kv = kv;
    this.#ttlSeconds = ttlSeconds;
  }

  async create(id: string, data: Data): Promise<void> {
    await this.#kv.putJson(id, data, { ttlSeconds: this.#ttlSeconds });
  }

  /** Returns a session's data and extends the session, or returns undefined if it has ended. */
  async read(id: string): Promise<Data | undefined> {
    const [data, leftSeconds] = await Promise.all([this.#kv.getJson<Data>(id), this.#kv.ttl(id)]);
    if (leftSeconds === undefined) return undefined;

    // An extension is a durable write, so most requests skip it. Unlike a put, it cannot undo a logout.
    const isDue = leftSeconds < Math.floor(0.9 * this.#ttlSeconds);
    if (isDue) await this.#kv.expire(id, this.#ttlSeconds);
    return data;
  }

  /** Replaces a session's data, and keeps its expiry. Does nothing if the session has ended. */
  async save(id: string, data: Data): Promise<void> {
    await this.#kv.updateJson<Data>(id, (current) => (current === undefined ? undefined : data));
  }

  async destroy(id: string): Promise<void> {
    await this.#kv.delete(id);
  }
}
