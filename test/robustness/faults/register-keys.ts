/**
 * The register keys in use. A key is retired after a fixed number of calls, and its history is checked once
 * the last call completes. This keeps histories short and memory use constant however long the run is.
 */
import { History, type RegisterCall, type RegisterOp } from "../../framework/linearizability/history.ts";
import { checkLinearizable } from "../../framework/linearizability/linearizability.ts";
import type { Random } from "../../framework/random.ts";
import { ViolationError } from "./revisions.ts";

const callsPerKey = 120;
/** Calls with an unknown outcome slow down the check, so a key is retired after this many. */
const unknownPerKey = 6;

interface KeyInUse {
  readonly key: string;
  readonly history: History;
  open: number;
  unknown: number;
  isRetired: boolean;
}

/** Receives a key's complete history before it is checked. */
export type OnHistory = (calls: readonly RegisterCall[]) => void;

export class RegisterKeys {
  readonly #keys: KeyInUse[];
  readonly #pairs = new Map<string, KeyInUse>();
  readonly #onHistory: OnHistory | undefined;
  #created = 0;
  checkedKeys = 0;
  checkedCalls = 0;

  constructor(size: number, onHistory?: OnHistory) {
    this.#onHistory = onHistory;
    this.#keys = Array.from({ length: size }, () => this.#fresh());
  }

  pick(random: Random): string {
    return random.pick(this.#keys).key;
  }

  begin(key: string, client: number, op: RegisterOp): RegisterCall {
    const inUse = this.#pairs.get(key)!;
    inUse.open++;
    return inUse.history.begin(key, client, op, performance.now());
  }

  /**
   * Records the completion of a call. Calls that had no effect and reads without a response are dropped from
   * the history.
   */
  ended(key: string, call: RegisterCall, outcome: "response" | "unknown" | "none"): void {
    const inUse = this.#pairs.get(key)!;
    inUse.open--;
    if (outcome === "response") call.endMs = performance.now();
    else if (outcome === "none" || call.op.kind === "get") inUse.history.discard(key, call);
    else inUse.unknown++;
    if (inUse.unknown >= unknownPerKey || inUse.history.countOf(key) >= callsPerKey) this.#retire(inUse);
    if (inUse.isRetired && inUse.open === 0) this.#check(inUse);
  }

  /** Checks the keys that are still in use. */
  checkAll(): void {
    for (const inUse of [...this.#pairs.values()]) this.#check(inUse);
  }

  #retire(inUse: KeyInUse): void {
    if (inUse.isRetired) return;
    inUse.isRetired = true;
    this.#keys[this.#keys.indexOf(inUse)] = this.#fresh();
  }

  #check({ key, history }: KeyInUse): void {
    this.#pairs.delete(key);
    const calls = history.of(key);
    this.#onHistory?.(calls);
    this.checkedKeys++;
    this.checkedCalls += calls.length;
    const verdict = checkLinearizable(calls);
    if (verdict.kind === "linearizable") return;
    const stuck = verdict.kind === "impossible" ? verdict.stuck : [];
    const lines = [...calls].sort((a, b) => a.startMs - b.startMs).map((call) => JSON.stringify(call));
    throw new ViolationError(
      `the calls to ${key} are ${verdict.kind === "impossible" ? "not linearizable" : "too many to check"}; stuck at\n` +
        `${stuck.map((call) => JSON.stringify(call)).join("\n")}\nof\n${lines.join("\n")}`,
    );
  }

  #fresh(): KeyInUse {
    const key = `r/${this.#created++}`;
    const inUse = { key, history: new History(), open: 0, unknown: 0, isRetired: false };
    this.#pairs.set(key, inUse);
    return inUse;
  }
}
