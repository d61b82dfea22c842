/** Generates random requests over a few keys, so that they interact. */
import type {
  Compare,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  RequestOp,
  TxnRequest,
} from "../../../src/codec/kv.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { noLease } from "../../../src/lib/ids.ts";
import type { Random } from "../random.ts";

export type Op =
  | { readonly kind: "range"; readonly request: RangeRequest }
  | { readonly kind: "put"; readonly request: PutRequest }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly request: TxnRequest }
  | { readonly kind: "compact"; readonly revision: number }
  | { readonly kind: "grant"; readonly lease: LeaseId }
  | { readonly kind: "revoke"; readonly lease: LeaseId };

/** The store state that the generator depends on. */
export interface StoreState {
  readonly revision: number;
  readonly compactRevision: number;
  readonly leases: ReadonlySet<LeaseId>;
}

const names = ["a", "a\0", "aa", "ab", "b", "b/1", "b/2", "b/3", "c", "d", "\0", "\xff", "\xff\xff", "zz"];
const noBytes = new Uint8Array(0);

export class RandomOps {
  readonly #random: Random;
  #nextLease = 1;

  constructor(random: Random) {
    this.#random = random;
  }

  next(state: StoreState): Op {
    const random = this.#random;
    const dice = random.below(100);
    if (dice < 34) return { kind: "put", request: this.put(state) };
    if (dice < 44) return { kind: "deleteRange", request: this.delete() };
    if (dice < 64) return { kind: "txn", request: this.txn(state) };
    if (dice < 93) return { kind: "range", request: this.range(state) };
    if (dice < 95) return { kind: "compact", revision: this.#revision(state) };
    if (dice < 98 || state.leases.size === 0) {
      const lease = random.chance(0.1)
        ? 0x7fff_ffff_ffff_0000n + BigInt(random.below(1000))
        : this.#nextLease++;
      return { kind: "grant", lease: BigInt(lease) as LeaseId };
    }
    return { kind: "revoke", lease: random.pick([...state.leases]) };
  }

  key(): Uint8Array {
    return bytes(this.#random.pick(names));
  }

  /** Picks a range end: a single key, a bounded range, an empty range or an open-ended one. */
  rangeEnd(key: Uint8Array, single = 0.4): Uint8Array {
    const random = this.#random;
    if (random.chance(single)) return noBytes;
    if (random.chance(0.25)) return Uint8Array.of(0);
    if (random.chance(0.3) && key.at(-1)! < 0xff) {
      const prefixEnd = key.slice();
      prefixEnd[prefixEnd.length - 1]!++;
      return prefixEnd;
    }
    return this.key();
  }

  put(state: StoreState): PutRequest {
    const random = this.#random;
    const ignoreValue = random.chance(0.1);
    const ignoreLease = random.chance(0.1);
    return {
      key: this.key(),
      value: ignoreValue ? noBytes : this.#value(),
      lease: ignoreLease || random.chance(0.6) ? noLease : this.#lease(state),
      prevKv: random.chance(0.3),
      ignoreValue,
      ignoreLease,
    };
  }

  /** Some values exceed 2 KiB, from which size they are stored, hashed and sent to watchers differently. */
  #value(): Uint8Array {
    const random = this.#random;
    if (random.chance(0.04)) return bytes("".padEnd(2040 + random.below(1000), `${random.below(1e6)} `));
    return bytes(random.pick(["", "v", "w", "x".repeat(random.below(300))]));
  }

  delete(): DeleteRangeRequest {
    const key = this.key();
    return { key, rangeEnd: this.rangeEnd(key, 0.7), prevKv: this.#random.chance(0.4) };
  }

  range(state: StoreState): RangeRequest {
    const random = this.#random;
    const key = this.key();
    const filter = () => (random.chance(0.12) ? random.between(-1, state.revision + 2) : 0);
    return {
      key,
      rangeEnd: this.rangeEnd(key, 0.15),
      limit: random.chance(0.5) ? 0 : random.between(-1, 6),
      revision: random.chance(0.5) ? 0 : this.#revision(state),
      sortOrder: random.chance(0.4) ? 0 : random.below(3),
      sortTarget: random.chance(0.4) ? 0 : random.below(5),
      serializable: random.chance(0.3),
      keysOnly: random.chance(0.2),
      countOnly: random.chance(0.15),
      minModRevision: filter(),
      maxModRevision: filter(),
      minCreateRevision: filter(),
      maxCreateRevision: filter(),
    };
  }

  txn(state: StoreState, depth = 0): TxnRequest {
    const random = this.#random;
    const list = <T>(most: number, make: () => T): T[] =>
      Array.from({ length: random.below(most + 1) }, make);
    return {
      compare: list(2, () => this.compare(state)),
      success: list(4, () => this.#op(state, depth)),
      failure: list(4, () => this.#op(state, depth)),
    };
  }

  compare(state: StoreState): Compare {
    const random = this.#random;
    const key = this.key();
    const target = random.below(5);
    let operand: Compare["operand"] = random.below(4);
    if (target === 1 || target === 2) operand = random.chance(0.3) ? 0 : this.#revision(state);
    if (target === 3) operand = bytes(random.pick(["", "v", "w", "x"]));
    if (target === 4) operand = this.#lease(state);
    return { key, rangeEnd: this.rangeEnd(key, 0.6), result: random.below(4), target, operand };
  }

  #op(state: StoreState, depth: number): RequestOp {
    const dice = this.#random.below(10);
    if (dice < 4) return { kind: "put", put: this.put(state) };
    if (dice < 6) return { kind: "deleteRange", deleteRange: this.delete() };
    if (dice < 9 || depth === 2) return { kind: "range", range: this.range(state) };
    return { kind: "txn", txn: this.txn(state, depth + 1) };
  }

  #lease(state: StoreState): LeaseId {
    const known = [...state.leases];
    return known.length === 0 || this.#random.chance(0.1) ? (99n as LeaseId) : this.#random.pick(known);
  }

  /** Picks a revision that is usually readable. */
  #revision(state: StoreState): number {
    if (this.#random.chance(0.1)) return this.#random.between(-2, state.revision + 2);
    return this.#random.between(Math.max(1, state.compactRevision), state.revision);
  }
}

function bytes(text: string): Uint8Array {
  return Uint8Array.from(text, (unit) => unit.charCodeAt(0));
}
