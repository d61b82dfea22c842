/** Records the clients' invocations and results in Jepsen's history format, one JSON operation per line. */

/** An append to a key's list, or a read of the list. A read's list is `null` until the result is known. */
export type MicroOp =
  | readonly ["append", key: number, value: number]
  | readonly ["r", key: number, list: readonly number[] | null];

/** `fail` means that the transaction had no effect; `info` means that its outcome is unknown. */
export type Outcome = "ok" | "fail" | "info";

export interface Operation {
  readonly index: number;
  readonly type: "invoke" | Outcome;
  readonly process: number;
  /** Nanoseconds on a monotonic clock. */
  readonly time: number;
  readonly f: "txn";
  readonly value: readonly MicroOp[];
}

/** Operations are in real-time order, because all clients share this process's event loop. */
export class History {
  readonly operations: Operation[] = [];
  #processes = 0;

  /** Returns an unused process number. A process must not be reused after an `info` outcome. */
  newProcess(): number {
    return this.#processes++;
  }

  invoke(process: number, value: readonly MicroOp[]): void {
    this.#add("invoke", process, value);
  }

  complete(process: number, type: Outcome, value: readonly MicroOp[]): void {
    this.#add(type, process, value);
  }

  #add(type: Operation["type"], process: number, value: readonly MicroOp[]): void {
    const time = Math.round(performance.now() * 1_000_000);
    this.operations.push({ index: this.operations.length, type, process, time, f: "txn", value });
  }

  count(type: Operation["type"]): number {
    return this.operations.filter((operation) => operation.type === type).length;
  }
}
