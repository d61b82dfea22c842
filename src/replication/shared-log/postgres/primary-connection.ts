/**
 * A connection to whichever of the URL's hosts is the primary. It runs one statement at a time, and limits
 * the silence during each.
 */

import { userInfo } from "node:os";
import { formatPostgresHost, type PostgresHost, type PostgresUrl } from "../../../config/shared-log-url.ts";
import { abortable } from "../../../lib/aborted.ts";
import { IoAwareTimer } from "../../../lib/io-aware-timer.ts";
import type { Logger } from "../../../lib/logger.ts";
import { secretIn } from "../../../lib/user-files.ts";
import { lookupHost } from "../../../runtime/dns/lookup-host.ts";
import { readText } from "../../../runtime/files/read-user-file.ts";
import { LogStoreError, silenceFactor } from "../log-store.ts";
import { dial, type Endpoint, readSettingFile } from "./dial.ts";
import { classify, isDisconnect, permanent, transient } from "./failures.ts";
import { type Login, PostgresSession, type Result } from "./session.ts";
import { commentFor, describeServer, findStuck, terminate } from "./statements.ts";

export interface ConnectionOptions {
  readonly url: PostgresUrl;
  readonly passwordFile: string;
  readonly timeoutMs: number;
  readonly logger: Logger;
  /** Admits a read-only primary, and also a standby if the URL has no other host. */
  readonly onlyReads?: boolean;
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
  receivedBytes = 0;
  /** The number of connections opened so far. */
  sessions = 0;
  readonly #options: ConnectionOptions;
  /** The first is the current host. `failures` selects which of a host's addresses is tried first. */
  readonly #hosts: (PostgresHost & { failures: number })[];
  #session: PostgresSession | undefined;
  #hasFailed = false;
  #isClosed = false;
  #running: AbortController | undefined;
  /** Aborts the running statement. */
  #silence: { readonly limitMs: number; readonly timer: IoAwareTimer } | undefined;
  #lastWarning = "";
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
    // An idle connection sends at once, so that the server works while the caller applies the previous
    // record.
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
    const bytes = values?.find((value) => value instanceof Uint8Array)?.length ?? 0;
    const limitMs =
      this.#options.timeoutMs * (mode === "quick" ? 1 : bulkTimeoutFactor) * silenceFactor(bytes);
    const send = (session: PostgresSession) => {
      this.#limitSilence(limitMs);
      return abortable(session.query<Row>(text, values), signal);
    };
    try {
      let wasRepeated = false;
      if (this.#session?.isOpen || mode === "transaction") {
        try {
          return { ...(await send(this.#session!)), wasRepeated };
        } catch (cause) {
          // The connection may have been lost while it was idle.
          if (mode === "transaction" || !isDisconnect(cause)) throw cause;
          wasRepeated = true;
        }
      }
      return { ...(await send(await this.#connect(signal))), wasRepeated };
    } catch (cause) {
      if (this.#session !== undefined) {
        this.#hosts[0]!.failures++;
        this.#nextHost();
      }
      this.#disconnect();
      this.#hasFailed = true;
      throw this.error(cause);
    } finally {
      this.#silence?.timer.cancel();
      this.#silence = undefined;
      this.#running = undefined;
    }
  }

  /** Starts the timer again. By default, the limit stays the same. */
  #limitSilence(limitMs = this.#silence?.limitMs): void {
    if (limitMs === undefined) return;
    this.#silence?.timer.cancel();
    const abort = () => this.#running?.abort(transient(`no response within ${limitMs} ms`));
    this.#silence = { limitMs, timer: new IoAwareTimer(limitMs, abort) };
  }

  #disconnect(): void {
    this.#session?.destroy();
    this.#session = undefined;
  }

  #nextHost(): void {
    this.#hosts.push(this.#hosts.shift()!);
  }

  /** Tries each host once. The error is permanent only if it is for every host. */
  async #connect(signal: AbortSignal): Promise<PostgresSession> {
    const { url, timeoutMs } = this.#options;
    this.#disconnect();
    this.#limitSilence(url.connectTimeoutMs || timeoutMs);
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
  }

  async #readLogin(): Promise<Login> {
    const { url, passwordFile } = this.#options;
    const text =
      passwordFile && (await readSettingFile("--shared-log-password-file", passwordFile, readText));
    const password = secretIn(text) || url.password;
    const applicationName = url.applicationName || `etclite:${url.schema}`;
    return {
      ...url,
      user: url.user || systemUser(),
      password,
      applicationName,
      comment: commentFor(url.schema),
    };
  }

  /** Tries each address of the current host, since one name may stand for the primary and its standbys. */
  async #connectToHost(login: Login, signal: AbortSignal): Promise<PostgresSession> {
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

  async #open(endpoint: Endpoint, login: Login, signal: AbortSignal): Promise<PostgresSession> {
    const dialing = dial(this.#options.url, endpoint, signal);
    const socket = await abortable(dialing, signal).catch((cause) => {
      // The dial may have succeeded just as the time ran out.
      dialing.then((late) => late.destroy(), ignore);
      throw cause;
    });
    const session = new PostgresSession(socket, login, (message) => this.#warn(message));
    this.#session = session;
    this.sessions++;
    this.#limitSilence();
    const loggingIn = session.logIn();
    socket.on("data", ({ length }) => {
      this.receivedBytes += length;
      this.#limitSilence();
    });
    await abortable(loggingIn, signal);
    await abortable(this.#checkRole(session), signal);
    if (this.#hasFailed) await abortable(this.#terminateStuck(session, login), signal);
    this.#hasFailed = false;
    return session;
  }

  async #checkRole(session: PostgresSession): Promise<void> {
    const { rows } = await session.query<{ is_standby: boolean; is_read_only: boolean }>(describeServer);
    const { onlyReads } = this.#options;
    if (rows[0]!.is_standby) {
      if (!onlyReads || this.#hosts.length > 1) throw transient("the server is a standby");
      this.#warn("the server is a standby, and may lack the latest writes");
    } else if (rows[0]!.is_read_only && !onlyReads) {
      throw transient("the database is read-only; check its free space and default_transaction_read_only");
    }
  }

  /** A server may repeat a warning, with other numbers, for each statement. */
  #warn(warning: string): void {
    const kind = warning.replace(/\d+/g, "");
    if (kind !== this.#lastWarning) this.#options.logger.warn("warning from PostgreSQL", { warning });
    this.#lastWarning = kind;
  }

  /**
   * Ends the transactions of this cluster that no client waits for any more. PostgreSQL does not notice a
   * closed connection while it waits for a lock or a standby, or a dead link at all, so they would hold their
   * locks and connection slots.
   */
  async #terminateStuck(session: PostgresSession, { comment }: Login): Promise<void> {
    const { timeoutMs, logger } = this.#options;
    const fields = { "shared-log": this.displayName };
    try {
      // The statement that has just timed out reached the server after its timer started, so it is younger
      // than the limit.
      const { rows, count } = await session.query<{ pid: number }>(findStuck, [comment, timeoutMs / 2]);
      for (const { pid } of rows) await session.query(terminate(pid));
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
