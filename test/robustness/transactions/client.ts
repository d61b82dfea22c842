/** A client that runs list-append transactions sequentially and records them in the history. */
import type { Random } from "../../framework/random.ts";
import { EndpointClient } from "../faults/endpoint-client.ts";
import type { History, MicroOp, Outcome } from "./history.ts";
import type { ListKeys } from "./list-keys.ts";
import { decodeRead, decodeTxn, type KeyState, readRequest, txnRequest } from "./requests.ts";

export interface ClientOptions {
  readonly urls: () => readonly string[];
  readonly random: Random;
  readonly history: History;
  readonly keys: ListKeys;
}

const microOpsMax = 5;
/** Maximum attempts for a transaction that conflicts with concurrent writes. */
const attemptsMax = 10;
const thinkMsMax = 8;

interface Completion {
  readonly type: Outcome;
  readonly value: readonly MicroOp[];
}

export class TransactionClient {
  readonly #options: ClientOptions;
  readonly #endpoint: EndpointClient;
  #process: number;
  #stopped = false;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#endpoint = new EndpointClient(options.urls, options.random);
    this.#process = options.history.newProcess();
  }

  async run(): Promise<void> {
    const { random } = this.#options;
    while (!this.#stopped) {
      if (random.chance(0.005)) this.#endpoint.move();
      const type = await this.transact(this.#choose());
      const pauseMs = type === "ok" ? random.below(thinkMsMax) : random.between(30, 120);
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
    this.close();
  }

  stop(): void {
    this.#stopped = true;
  }

  close(): void {
    this.#endpoint.close();
  }

  /** Runs one transaction and records it. */
  async transact(ops: readonly MicroOp[]): Promise<Outcome> {
    const { history } = this.#options;
    history.invoke(this.#process, ops);
    const { type, value } = await this.#attempt(ops);
    history.complete(this.#process, type, value);
    if (type === "info") this.#process = history.newProcess();
    return type;
  }

  /**
   * Chooses reads and appends on several keys. Each key gets at most one append, because etcd allows only one
   * put per key in a transaction.
   */
  #choose(): MicroOp[] {
    const { random, keys } = this.#options;
    const isReadOnly = random.chance(0.3);
    const appended = new Set<number>();
    return Array.from({ length: random.between(1, microOpsMax) }, (): MicroOp => {
      const key = keys.pick(random);
      if (isReadOnly || appended.has(key) || random.chance(0.5)) return ["r", key, null];
      appended.add(key);
      return ["append", key, keys.nextValue()];
    });
  }

  async #attempt(ops: readonly MicroOp[]): Promise<Completion> {
    const failed: Completion = { type: "fail", value: ops };
    let states = await this.#read(ops.filter(([kind]) => kind === "append").map(([, key]) => key));
    for (let attempt = 0; states !== undefined && attempt < attemptsMax; attempt++) {
      const outcome = await this.#endpoint.call("KV/Txn", txnRequest(ops, states));
      if (outcome.kind === "rejected") return failed;
      if (outcome.kind === "unknown") return { type: "info", value: ops };
      const result = decodeTxn(ops, states, outcome.bytes);
      if (result.isCommitted) return { type: "ok", value: result.value };
      states = result.states;
    }
    return failed;
  }

  /**
   * Reads the keys' states. They may be stale, which the transaction's compares detect. Resolves to undefined
   * if a read fails.
   */
  async #read(keys: readonly number[]): Promise<ReadonlyMap<number, KeyState> | undefined> {
    const states = new Map<number, KeyState>();
    for (const key of keys) {
      const isSerializable = this.#options.random.chance(0.5);
      const outcome = await this.#endpoint.call("KV/Range", readRequest(key, isSerializable));
      if (outcome.kind !== "response") return undefined;
      const now = decodeRead(outcome.bytes);
      this.#options.keys.observe(key, now.list.length);
      states.set(key, now);
    }
    return states;
  }
}
