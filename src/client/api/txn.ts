/** Transactions with typed results. */

import type * as wire from "../../codec/gen/plain.ts";
import type { PlainInit } from "../../codec/services.ts";
import { txn } from "../methods/kv.ts";
import type { Bytes } from "../text.ts";
import {
  bytesOf,
  check,
  checkOptions,
  int64Of,
  type LeaseId,
  numberOf,
  oneOf,
  type Rule,
  rule,
} from "./arguments.ts";
import { type CallOptions, callRules, type Keyspace } from "./keyspace.ts";
import type { Operation } from "./operations.ts";
import { readOnlyTxn } from "./read-keys.ts";

/** A condition of a transaction. Create it with `compare`, or use the `guard` of a lock. */
export interface Comparison {
  /** For use by `Txn`. */
  readonly condition: (space: Keyspace) => PlainInit<wire.Compare>;
}

export type Operator = "=" | ">" | "<" | "!=";

/** In the order of `Compare.CompareResult` and `Compare.CompareTarget`. */
const operators = ["=", ">", "<", "!="];
const targets = ["version", "create_revision", "mod_revision", "value", "lease"] as const;

function comparison(
  target: (typeof targets)[number],
  key: Bytes,
  operator: Operator,
  operand: bigint | Uint8Array,
): Comparison {
  check("operator", operator, oneOf(operators));
  const fields = { result: operators.indexOf(operator), target: targets.indexOf(target), [target]: operand };
  return { condition: (space) => ({ ...fields, key: space.key(key) }) };
}

/**
 * The conditions of a transaction. The version and revisions of a missing key are 0, and its lease is
 * undefined.
 */
export const compare = {
  exists: (key: Bytes): Comparison => comparison("version", key, ">", 0n),
  missing: (key: Bytes): Comparison => comparison("version", key, "=", 0n),
  /** Compares bytewise. If the key is missing, the comparison fails for every operator, including "!=". */
  value: (key: Bytes, operator: Operator, value: Bytes): Comparison =>
    comparison("value", key, operator, bytesOf("value", value)),
  version: (key: Bytes, operator: Operator, version: number): Comparison =>
    comparison("version", key, operator, int64Of("version", version)),
  createRevision: (key: Bytes, operator: Operator, revision: number): Comparison =>
    comparison("create_revision", key, operator, int64Of("revision", revision)),
  modRevision: (key: Bytes, operator: Operator, revision: number): Comparison =>
    comparison("mod_revision", key, operator, int64Of("revision", revision)),
  lease: (key: Bytes, operator: Operator, id: LeaseId | undefined): Comparison =>
    comparison("lease", key, operator, int64Of("id", id ?? 0n, rule.id)),
};

export type Operations = readonly Operation<unknown>[];
export type ResultsOf<List extends Operations> = {
  -readonly [At in keyof List]: List[At] extends Operation<infer Result> ? Result : never;
};

/**
 * `results` has one element for each operation of the branch that ran. Test `succeeded` to narrow its type.
 */
export type TxnResult<Then, Else> =
  | { readonly succeeded: true; readonly revision: number; readonly results: Then }
  | { readonly succeeded: false; readonly revision: number; readonly results: Else };

const comparisonRule: Rule = [
  "a comparison such as compare.exists(key)",
  (value) => typeof (value as Comparison | undefined)?.condition === "function",
];
export const operationRule: Rule = [
  "an operation such as op.get(key)",
  (value) => typeof (value as Operation<unknown> | undefined)?.request === "function",
];

/**
 * An atomic if-then-else. Each method returns a new builder, and nothing is sent before `commit`.
 *
 *     const { succeeded, results } = await kv.txn()
 *       .if(compare.missing("owner"))
 *       .then(op.put("owner", "me"))
 *       .else(op.get("owner"))
 *       .commit();
 */
export class Txn<Then extends unknown[] = [], Else extends unknown[] = []> {
  readonly #space: Keyspace;
  readonly #conditions: readonly Comparison[];
  readonly #success: Operations;
  readonly #failure: Operations;

  /** Use `kv.txn()`. */
  constructor(
    space: Keyspace,
    conditions: readonly Comparison[] = [],
    success: Operations = [],
    failure: Operations = [],
  ) {
    this.#space = space;
    this.#conditions = conditions;
    this.#success = success;
    this.#failure = failure;
  }

  /** Adds conditions. The transaction succeeds if all of them hold, or if there are none. */
  if(...conditions: readonly Comparison[]): Txn<Then, Else> {
    for (const condition of conditions) check("each argument of if()", condition, comparisonRule);
    return new Txn(this.#space, [...this.#conditions, ...conditions], this.#success, this.#failure);
  }

  /** Adds operations that run if the transaction succeeds. */
  // biome-ignore lint/suspicious/noThenProperty: etcd's name; awaiting a builder fails with a clear error
  then<const List extends Operations>(...operations: List): Txn<[...Then, ...ResultsOf<List>], Else> {
    if (typeof operations[0] === "function")
      throw new TypeError("expected commit() before awaiting a transaction");
    for (const operation of operations) check("each argument of then()", operation, operationRule);
    return new Txn(this.#space, this.#conditions, [...this.#success, ...operations], this.#failure);
  }

  /** Adds operations that run if a condition does not hold. */
  else<const List extends Operations>(...operations: List): Txn<Then, [...Else, ...ResultsOf<List>]> {
    for (const operation of operations) check("each argument of else()", operation, operationRule);
    return new Txn(this.#space, this.#conditions, this.#success, [...this.#failure, ...operations]);
  }

  /**
   * Runs the transaction. A condition that does not hold is not an error.
   * @throws OutcomeUnknownError if the transaction has a write and may have been applied.
   */
  async commit(options: CallOptions = {}): Promise<TxnResult<Then, Else>> {
    checkOptions(options, callRules);
    const space = this.#space;
    const success = this.#success.map(({ request }) => request(space));
    const failure = this.#failure.map(({ request }) => request(space));
    const request = { compare: this.#conditions.map(({ condition }) => condition(space)), success, failure };

    const isReadOnly = [...success, ...failure].every(({ request_range }) => request_range);
    const method = isReadOnly ? readOnlyTxn : txn;
    const { succeeded, header, responses } = await space.call(method, request, space.start(options));

    const revision = numberOf(header!.revision);
    const operations = succeeded ? this.#success : this.#failure;
    const results = operations.map(({ result }, at) => result(space, responses[at]!, revision));
    return { succeeded, revision, results } as TxnResult<Then, Else>;
  }
}
