/** A connection to whichever of the URL's hosts is the primary. It runs one statement at a time, each with a time limit. */

import { userInfo } from "node:os";
import { formatPostgresHost, type PostgresHost, type PostgresUrl } from "../../../config/shared-log-url.ts";
import { IoAwareTimer } from "../../../lib/io-aware-timer.ts";
import type { Logger } from "../../../lib/logger.ts";
import { lookupHost } from "../../../runtime/lookup-host.ts";
import { LogStoreError } from "../log-store.ts";
import { dial, type Endpoint, readSettingFile } from "./dial.ts";
import { classify, isDisconnect, permanent, transient } from "./failures.ts";
import { type Login, type Result, Session } from "./session.ts";
import { isReadOnly, terminateStuck } from "./statements.ts";

export interface ConnectionOptions {
  readonly url: PostgresUrl;
  readonly passwordFile: string;
  readonly timeoutMs: number;
  readonly logger: Logger;
}

export interface Outcome<Row> extends Result<Row> {
  /** The statement was sent twice, and the first attempt may have taken effect. */
  readonly wasRepeated: boolean;
}

/** Runs a statement. Rejects with LogStoreError. */
export type Query = <Row>(text: string, values?: unknown[]) => Promise<Outcome<Row>>;

/** `bulk` statements may move megabytes. `transaction` ones may too, and must stay on the current session. */
type Mode = "quick" | "bulk" | "transaction";

const bulkTimeoutFactor = 10;
const pendingMax = 1_024;

export class PrimaryConnection {
  readonly displayName: string;
  readonly #options: ConnectionOptions;
  /** The first is the current host. `failures` selects which of a host's addresses is tried first. */
  readonly #hosts: (PostgresHost & { failures: number })[];
  #session: Session | undefined;
  #hasFailed = false;
  #isClosed = false;
  #running: AbortController | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  #pending = 0;

  constructor(options: ConnectionOptions) {
    const { hosts, database, schema } = options.url;
    this.displayName = `postgres://${hosts.map(formatPostgresHost).join(",")}/${database}?schema=${schema}`;
    this.#options = options;
    this.#hosts = hosts.map((host) => ({ ...host, failures: 0 }));
  }

  /** Runs a statement in autocommit. It must be safe to repeat. */
  readonly query: Query = (text, values) => this.#enqueue(() => this.#run(text, values, "quick"));

  /** Like `query`, with a longer time limit. */
  readonly bulkQuery: Query = (text, values) => this.#enqueue(() => this.#run(text, values, "bulk"));

  /** Runs `body` in a transaction, which is rolled back if it throws. Other calls wait. */
  transaction<T>(begin: string, body: (query: Query) => Promise<T>): Promise<T> {
    return this.#enqueue(async () => {
      await this.#run(begin, [], "bulk");
      try {
        const result = await body((text, values) => this.#run(text, values, "transaction"));
        await this.#run("COMMIT", [], "transaction");
        return result;
      } catch (cause) {
        this.#disconnect();
        throw cause;
      }
    });
  }

  /** Returns an error like `cause` that names the store. */
  error(cause: unknown): LogStoreError {
    const { message, isPermanent } = classify(cause);
    return new LogStoreError(`${this.displayName}: ${message}`, { isPermanent });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#running?.abort(transient("the store is closed"));
    await this.#session?.close();
  }

  #enqueue<T>(task: () => Promise<T>): Promise<T> {
    if (this.#pending >= pendingMax) {
      return Promise.reject(this.error(transient(`more than ${pendingMax} calls are waiting`)));
    }
    // An idle connection sends at once, so that the server works while the caller applies the previous record.
    const result = this.#pending++ === 0 ? task() : this.#queue.then(task);
    const done = () => this.#pending--;
    this.#queue = result.then(done, done);
    return result;
  }

  async #run<Row>(text: string, values: unknown[] | undefined, mode: Mode): Promise<Outcome<Row>> {
    if (this.#isClosed) throw this.error(transient("the store is closed"));
    const running = new AbortController();
    this.#running = running;
    const { signal } = running;
    const { timeoutMs } = this.#options;
    const limitMs = mode === "quick" ? timeoutMs : timeoutMs * bulkTimeoutFactor;
    const timer = this.#abortAfter(limitMs, running);
    try {
      let wasRepeated = false;
      if (this.#session?.isOpen || mode === "transaction") {
        try {
          return { ...(await abortable(this.#session!.query<Row>(text, values), signal)), wasRepeated };
        } catch (cause) {
          // The connection may have been lost while it was idle.
          if (mode === "transaction" || !isDisconnect(cause)) throw cause;
          wasRepeated = true;
        }
      }
      const session = await this.#connect(running);
      return { ...(await abortable(session.query<Row>(text, values), signal)), wasRepeated };
    } catch (cause) {
      if (this.#session !== undefined) {
        this.#hosts[0]!.failures++;
        this.#nextHost();
      }
      this.#disconnect();
      this.#hasFailed = true;
      throw this.error(cause);
    } finally {
      timer.cancel();
      this.#running = undefined;
    }
  }

  #abortAfter(limitMs: number, running: AbortController): IoAwareTimer {
    return new IoAwareTimer(limitMs, () => running.abort(transient(`no response within ${limitMs} ms`)));
  }

  #disconnect(): void {
    this.#session?.destroy();
    this.#session = undefined;
  }

  #nextHost(): void {
    this.#hosts.push(this.#hosts.shift()!);
  }

  /** Tries each host once. The error is permanent only if it is for every host. */
  async #connect(running: AbortController): Promise<Session> {
    this.#disconnect();
    const { signal } = running;
    const timer = this.#abortAfter(this.#options.timeoutMs, running);
    try {
      const login = await abortable(this.#readLogin(), signal);
      const problems: string[] = [];
      let isPermanent = true;
      while (problems.length < this.#hosts.length && !signal.aborted) {
        const name = formatPostgresHost(this.#hosts[0]!);
        try {
          return await this.#connectToHost(login, signal);
        } catch (cause) {
          const error = classify(signal.aborted ? signal.reason : cause);
          problems.push(`cannot connect to ${name}: ${error.message}`);
          isPermanent &&= error.isPermanent;
          this.#nextHost();
        }
      }
      if (problems.length === 0) signal.throwIfAborted();
      throw new LogStoreError(problems.join("; "), { isPermanent: isPermanent && !signal.aborted });
    } finally {
      timer.cancel();
    }
  }

  async #readLogin(): Promise<Login> {
    const { url, passwordFile } = this.#options;
    const text = passwordFile && (await readSettingFile("--shared-log-password-file", passwordFile));
    // Strip the trailing newline that editors and `echo` add.
    const password = text.replace(/\r?\n$/, "") || url.password;
    const applicationName = `etclite:${url.schema}`;
    return { user: url.user || systemUser(), password, database: url.database, applicationName };
  }

  /** Tries each address of the current host, since one name may stand for the primary and its standbys. */
  async #connectToHost(login: Login, signal: AbortSignal): Promise<Session> {
    const current = this.#hosts[0]!;
    const { host, port } = current;
    const addresses = host.startsWith("/") ? [undefined] : await abortable(lookupHost(host), signal);
    const errors: LogStoreError[] = [];
    while (errors.length < addresses.length && !signal.aborted) {
      const address = addresses[current.failures % addresses.length]?.address;
      try {
        return await this.#open({ host, port, address }, login, signal);
      } catch (cause) {
        this.#disconnect();
        current.failures++;
        errors.push(classify(cause));
      }
    }
    throw errors.find(({ isPermanent }) => isPermanent) ?? errors[0];
  }

  async #open(endpoint: Endpoint, login: Login, signal: AbortSignal): Promise<Session> {
    const dialing = dial(this.#options.url, endpoint, signal);
    const socket = await abortable(dialing, signal).catch((cause) => {
      // The dial may have succeeded just as the time ran out.
      dialing.then((late) => late.destroy(), ignore);
      throw cause;
    });
    const session = new Session(socket, login);
    this.#session = session;
    await abortable(session.logIn(), signal);
    const { rows } = await abortable(session.query<{ read_only: boolean }>(isReadOnly), signal);
    if (rows[0]!.read_only) throw transient("the server is a standby or read-only");
    if (this.#hasFailed) await abortable(this.#terminateStuck(session, login), signal);
    this.#hasFailed = false;
    return session;
  }

  /**
   * Ends the transactions of this cluster that no client waits for any more. PostgreSQL does not notice a closed connection
   * while it waits for a lock or a standby, or a dead link at all, so they would hold their locks and connection slots.
   */
  async #terminateStuck(session: Session, { applicationName }: Login): Promise<void> {
    const { timeoutMs, logger } = this.#options;
    const fields = { "shared-log": this.displayName };
    try {
      // The statement that has just timed out reached the server after its timer started, so it is younger than the limit.
      const { count } = await session.query(terminateStuck, [applicationName, timeoutMs / 2]);
      if (count > 0) logger.info("terminated stuck PostgreSQL transactions", { ...fields, count });
    } catch (cause) {
      if (isDisconnect(cause)) throw cause;
      logger.warn("failed to terminate stuck PostgreSQL transactions", { ...fields, error: cause as Error });
    }
  }
}

const ignore = (): void => {};

/** The default user, as in libpq. */
function systemUser(): string {
  try {
    return userInfo().username;
  } catch {
    throw permanent("the process has no user name; add USER@ to --shared-log");
  }
}

/** Settles like `promise`, or rejects with the signal's reason as soon as it is aborted. */
function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    if (signal.aborted) onAbort();
    signal.addEventListener("abort", onAbort);
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", onAbort));
  });
}
