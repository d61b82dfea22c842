/** A client that knows all endpoints, sticks to one, and fails over to a random one on error. */
import { GrpcClient, GrpcError } from "../../framework/grpc-client.ts";
import type { Random } from "../../framework/random.ts";
import { withTimeout } from "../../framework/report.ts";

export type Outcome =
  | { readonly kind: "response"; readonly bytes: Uint8Array }
  /** The call definitely had no effect. */
  | { readonly kind: "rejected"; readonly why: string }
  /** The call may have been applied, or may still be. */
  | { readonly kind: "unknown"; readonly why: string };

const connectTimeoutMs = 500;
const callTimeoutMs = 3_000;

/** Errors that guarantee that the request was not and will not be applied. */
const certainErrors = ["etcdserver: too many requests", "etcdserver: rpc not supported for learner"];

export class EndpointClient {
  readonly #urls: () => readonly string[];
  readonly #random: Random;
  #connection: GrpcClient | undefined;
  #at = "";

  constructor(urls: () => readonly string[], random: Random) {
    this.#urls = urls;
    this.#random = random;
  }

  /** The endpoint in use. */
  get at(): string {
    return this.#at;
  }

  /** Disconnects, so that the next call picks a random endpoint. */
  move(): void {
    this.#connection?.close();
    this.#connection = undefined;
  }

  async call(path: string, request: Uint8Array): Promise<Outcome> {
    const connection = await this.#connect();
    if (connection === undefined) return { kind: "rejected", why: `no connection to ${this.#at}` };
    try {
      const bytes = await connection.unary(`/etcdserverpb.${path}`, request, callTimeoutMs);
      return { kind: "response", bytes };
    } catch (error) {
      this.move();
      const why = error instanceof GrpcError ? `${error.message} (${error.code})` : String(error);
      const isCertain = error instanceof GrpcError && certainErrors.includes(error.message);
      return { kind: isCertain ? "rejected" : "unknown", why };
    }
  }

  async #connect(): Promise<GrpcClient | undefined> {
    if (this.#connection !== undefined && !this.#connection.isBroken) return this.#connection;
    this.#at = this.#random.pick(this.#urls());
    const connection = new GrpcClient(this.#at);
    try {
      await withTimeout(connection.connected, connectTimeoutMs);
      this.#connection = connection;
      return connection;
    } catch {
      connection.close();
      return undefined;
    }
  }

  close(): void {
    this.move();
  }
}
