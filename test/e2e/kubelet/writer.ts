/** An application that writes through the client Service, with a new connection for each write. */
import type { ConnectionOptions } from "node:tls";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { assertNothingLost, Ledger } from "../../framework/ledger.ts";
import { withTimeout } from "../../framework/report.ts";
import { TestClient } from "../../framework/test-client.ts";
import { slowRetries } from "./node.ts";

const intervalMs = 100;
const requestTimeoutMs = 5_000;

export interface Outcomes {
  acknowledged: number;
  /** The errors of connections that were not established. */
  readonly connectionErrors: string[];
  /** The errors of writes on established connections. A change of the leader can cause them, as in etcd. */
  readonly writeErrors: string[];
}

export class Writer {
  readonly #url: string;
  readonly #tls: ConnectionOptions;
  readonly #ledger = new Ledger();
  #outcomes: Outcomes = { acknowledged: 0, connectionErrors: [], writeErrors: [] };
  #attempts = 0;
  #timer: ReturnType<typeof setInterval> | undefined;

  /** `tls` has the certificate of a user who may read and write all keys. */
  constructor(url: string, tls: ConnectionOptions) {
    this.#url = url;
    this.#tls = tls;
  }

  /** Writes do not wait for each other, so a slow one cannot hide an outage. */
  start(): void {
    this.#timer = setInterval(() => void this.#write(`writer/${this.#attempts++}`), intervalMs);
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  async #write(key: string): Promise<void> {
    const outcomes = this.#outcomes;
    const connection = new GrpcClient(this.#url, this.#tls);
    let errors = outcomes.connectionErrors;
    try {
      await withTimeout(connection.connected, requestTimeoutMs, "the connection");
      errors = outcomes.writeErrors;
      this.#ledger.acknowledge(
        key,
        await new TestClient(connection).put(key, "", { timeoutMs: requestTimeoutMs }),
      );
      outcomes.acknowledged++;
    } catch (error) {
      errors.push(String(error));
    } finally {
      connection.close();
    }
  }

  /**
   * Runs `body`, waits for further writes to succeed, and returns the outcomes of the writes that started
   * meanwhile.
   */
  async during(body: () => Promise<unknown>): Promise<Outcomes> {
    const outcomes: Outcomes = { acknowledged: 0, connectionErrors: [], writeErrors: [] };
    this.#outcomes = outcomes;
    await body();

    const expected = outcomes.acknowledged + 20;
    await eventually("writes succeed", () => outcomes.acknowledged >= expected).catch((error) => {
      throw new Error(`${error}: ${outcomes.connectionErrors.at(-1)}; ${outcomes.writeErrors.at(-1)}`);
    });
    return outcomes;
  }

  /** Expects a restore to discard the writes after `revision`. Call it while no member runs. */
  rollBackTo(revision: number): void {
    this.#ledger.rollBackTo(revision);
  }

  /** Asserts that the cluster has every acknowledged write, at its revision. */
  async assertNothingLost(): Promise<void> {
    const acknowledged = this.#ledger.permanent;
    const { rows } = await eventually(
      "the keys are read",
      () => {
        const client = new TestClient(new GrpcClient(this.#url, this.#tls));
        return client.readAll(0).finally(() => client.close());
      },
      slowRetries,
    );

    const stored = Object.fromEntries(rows.map(({ key, modRevision }) => [key, modRevision]));
    assertNothingLost(stored, acknowledged);
  }
}
