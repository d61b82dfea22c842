/** One authenticated connection to one server. This is the only file that drives `pg`. */

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import pg from "pg";
import { permanent, transient } from "./failures.ts";

export interface Login {
  readonly user: string;
  /** Empty if there is none. */
  readonly password: string;
  readonly database: string;
  readonly applicationName: string;
}

export interface Result<Row> {
  /** `bigint` and `numeric` columns are strings. */
  readonly rows: readonly Row[];
  /** The number of rows returned or changed. */
  readonly count: number;
}

export class Session {
  readonly #socket: Socket;
  readonly #client: pg.Client;
  #isOpen = true;
  #warning: string | undefined;

  /** Takes ownership of `socket`. */
  constructor(socket: Socket, { user, password, database, applicationName }: Login) {
    this.#socket = socket;
    this.#client = new pg.Client({
      stream: () => new DriverStream(socket) as unknown as Duplex,
      // Without these two, pg would follow PGSSLMODE and PGSSLNEGOTIATION and start a second handshake.
      ssl: false,
      sslnegotiation: "postgres",
      user,
      database,
      application_name: applicationName,
      // A function keeps pg from consulting PGPASSWORD and ~/.pgpass.
      password: () => {
        if (password !== "") return password;
        throw permanent("the server requires a password; set --shared-log-password-file");
      },
    });
    this.#client.on("error", () => this.destroy());
    this.#client.on("notice", ({ code, message }) => {
      // The severity is translated to the server's language. Class 00 has the messages below WARNING.
      if (!code?.startsWith("00")) this.#warning = message ?? "";
    });
  }

  /** False once the connection is known to be lost. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  async logIn(): Promise<void> {
    await this.#client.connect();
  }

  /**
   * Runs one unnamed statement or, without `values`, a script.
   * @throws LogStoreError if the server sent a warning. That is all it does when a commit stops waiting for the synchronous
   *   standby, and the statement's result may then be lost in a failover.
   */
  async query<Row>(text: string, values: unknown[] = []): Promise<Result<Row>> {
    this.#takeWarning();
    const { rows, rowCount } = await this.#client.query(text, values);
    const warning = this.#takeWarning();
    if (warning !== undefined) throw transient(`the result may not be durable: ${warning}`);
    return { rows, count: rowCount ?? 0 };
  }

  #takeWarning(): string | undefined {
    const warning = this.#warning;
    this.#warning = undefined;
    return warning;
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
}
