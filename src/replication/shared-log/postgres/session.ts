/** One authenticated connection to one server. This is the only file that drives `pg`. */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import pg from "pg";
import type { PostgresUrl } from "../../../config/shared-log-url.ts";
import { permanent, transient } from "./failures.ts";

export interface Login
  extends Pick<PostgresUrl, "database" | "channelBinding" | "applicationName" | "options"> {
  readonly user: string;
  /** Empty if there is none. */
  readonly password: string;
  /** Precedes each statement. */
  readonly comment: string;
}

export interface Result<Row> {
  /**
   * `bigint` and `numeric` columns are strings. A row of a binary COPY is an array of bytes per column, empty
   * for NULL.
   */
  readonly rows: readonly Row[];
  /** The number of rows returned or changed. */
  readonly count: number;
}

export class PostgresSession {
  readonly #socket: Socket;
  readonly #client: pg.Client;
  readonly #comment: string;
  #isOpen = true;
  /** Set once a commit has stopped waiting for the synchronous standby. */
  #unreplicated: string | undefined;
  #copied: Uint8Array[][] = [];

  /** Takes ownership of `socket`. `onWarning` receives the warnings that do not affect a result. */
  constructor(socket: Socket, login: Login, onWarning: (message: string) => void) {
    const { user, password, database, applicationName, options, channelBinding } = login;
    this.#socket = socket;
    this.#comment = login.comment;
    this.#client = new pg.Client({
      stream: () => new DriverStream(socket) as unknown as Duplex,
      // Without these two, pg would follow PGSSLMODE and PGSSLNEGOTIATION and start a second handshake.
      ssl: false,
      sslnegotiation: "postgres",
      enableChannelBinding: channelBinding !== "disable" && "getPeerCertificate" in socket,
      user,
      database,
      options,
      application_name: applicationName,
      // A function keeps pg from consulting PGPASSWORD and ~/.pgpass.
      password: () => {
        if (password !== "") return password;
        throw permanent("the server requires a password; set --shared-log-password-file");
      },
    });
    this.#client.on("error", () => this.destroy());
    this.#client.on("notice", ({ code, routine, message = "" }) => {
      // The text and the severity are translated to the server's language. Class 00 has the messages below
      // WARNING.
      if (routine === "SyncRepWaitForLSN") this.#unreplicated = message;
      else if (!code?.startsWith("00")) onWarning(message);
    });
    this.#client.connection.on("copyData", ({ chunk }: { chunk: Buffer }) => {
      const fields = copiedFields(chunk.subarray(this.#copied.length === 0 ? copyHeaderBytes : 0));
      if (fields.length > 0) this.#copied.push(fields);
    });
    if (channelBinding === "require") this.#requireChannelBinding();
  }

  /**
   * `pg` only prefers it. These listeners precede its own, so that it sends no password by another method.
   */
  #requireChannelBinding(): void {
    const { connection } = this.#client;
    const problem = "channel_binding=require needs TLS and SCRAM-SHA-256-PLUS, which the server did not use";
    const reject = () => this.#socket.destroy(permanent(`${problem}; check pg_hba.conf and sslmode`));
    let isBound = false;
    connection.on("authenticationCleartextPassword", reject).on("authenticationMD5Password", reject);
    connection.on("authenticationSASL", ({ mechanisms }: { mechanisms: string[] }) => {
      if (!mechanisms.includes("SCRAM-SHA-256-PLUS") || !("getPeerCertificate" in this.#socket)) reject();
    });
    connection.on("authenticationSASLFinal", () => {
      isBound = true;
    });
    connection.once("readyForQuery", () => isBound || reject());
  }

  /** False once the connection is known to be lost. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  async logIn(): Promise<void> {
    await this.#client.connect();
  }

  /**
   * Runs one unnamed statement or, without `values`, a script. The result is that of its last statement.
   * @throws LogStoreError if the commit has stopped waiting for the synchronous standby. The server then only
   *   sends a warning, although the statement's result may be lost in a failover.
   */
  async query<Row>(text: string, values: unknown[] = []): Promise<Result<Row>> {
    if (this.#socket.errored) throw this.#socket.errored;
    const { rows, rowCount } = [await this.#client.query(this.#comment + text, values)].flat().at(-1)!;
    if (this.#unreplicated !== undefined)
      throw transient(`the result may not be durable: ${this.#unreplicated}`);
    return { rows: this.#copied.length > 0 ? (this.#copied.splice(0) as Row[]) : rows, count: rowCount ?? 0 };
  }

  /** Closes the connection at once, and rejects a pending `logIn` or `query`. */
  destroy(): void {
    this.#isOpen = false;
    this.#socket.destroy();
  }

  /** Like `destroy`, but first notifies the server, which would otherwise log a lost connection. */
  async close(): Promise<void> {
    this.#client.end(() => {});
    await new Promise((resolve) => setImmediate(resolve));
    this.destroy();
  }
}

const copyHeaderBytes = 19;

/** Copies the fields of one row out of the driver's buffer, which it reuses. The trailer has none. */
function copiedFields(row: Buffer): Uint8Array[] {
  const fields: Uint8Array[] = [];
  for (let at = 2; fields.length < row.readInt16BE(0);) {
    const end = at + 4 + Math.max(0, row.readInt32BE(at));
    fields.push(new Uint8Array(row.subarray(at + 4, end)));
    at = end;
  }
  return fields;
}

/** Presents a connected socket as the unconnected one that `pg` expects. */
class DriverStream extends EventEmitter {
  readonly #socket: Socket;

  constructor(socket: Socket) {
    super();
    this.#socket = socket;
  }

  connect(): void {
    const socket = this.#socket;
    socket.on("error", (error) => this.emit("error", error));
    socket.on("close", () => this.emit("close"));
    socket.on("data", (chunk) => {
      try {
        this.emit("data", chunk);
      } catch (cause) {
        // pg's parser throws on messages that it does not know, which would end the process.
        const hint = "the authentication method must be scram-sha-256, md5, password, cert, peer or trust";
        socket.destroy(
          permanent(`unsupported message from the server (${(cause as Error).message}); ${hint}`),
        );
      }
    });
    queueMicrotask(() => this.emit(socket.destroyed ? "close" : "connect"));
  }

  get writable(): boolean {
    return this.#socket.writable;
  }

  write(bytes: Uint8Array, callback?: () => void): boolean {
    return this.#socket.write(bytes, callback);
  }

  cork(): void {
    this.#socket.cork();
  }

  uncork(): void {
    this.#socket.uncork();
  }

  end(): void {
    this.#socket.end();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  setNoDelay(): void {}

  getPeerCertificate(): unknown {
    return (this.#socket as TLSSocket).getPeerCertificate();
  }
}
