/** A store for express-session, in place of connect-redis. See ../../docs/clients/from-redis.md. */
import type { KeyValues } from "etclite/client";
import session, { type SessionData } from "express-session";
import { Sessions } from "./sessions.ts";

/** express-session calls `set` both to create and to change a session. The flag distinguishes them. */
type Data = SessionData & { isStored?: true };
type Callback = (error?: unknown, data?: Data) => void;

/** It needs no `touch`, because `get` extends the session. */
export class SessionStore extends session.Store {
  readonly #sessions: Sessions<Data>;

  constructor(kv: KeyValues, ttlSeconds: number) {
    super();
    this.#sessions = new Sessions(kv, ttlSeconds);
  }

  get(id: string, done: Callback): void {
    this.#sessions.read(id).then((data) => done(null, data), done);
  }

  set(id: string, data: Data, done: Callback = () => {}): void {
    const written = data.isStored
      ? this.#sessions.save(id, data)
      : this.#sessions.create(id, { ...data, isStored: true });
    written.then(() => done(), done);
  }

  destroy(id: string, done: Callback = () => {}): void {
    this.#sessions.destroy(id).then(() => done(), done);
  }
}
