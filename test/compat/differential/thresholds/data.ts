/** Keys, values and requests whose sizes are at the thresholds of the storage format and of the overlay. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type * as rpc from "../../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Random } from "../../../framework/random.ts";
import { bytes, numbered } from "../requests.ts";

export type Op = MessageInitShape<typeof rpc.RequestOpSchema>;
export type RangeInit = MessageInitShape<typeof rpc.RangeRequestSchema>;

/**
 * The ends of a plain key, of the literal bytes after each code, and of the first two tails. See
 * `long-keys.ts` of the SQLite backend.
 */
const keyThresholds = [256, 288, 320, 4352, 4384, 74_528, 74_560];
/** Values move to their own file at 2 KiB, where they take blocks of 512 bytes. */
const valueThresholds = [1, 1, 100, 2048, 2560, 9000];
/** A deletion changes its form after about 16 and 1,000 keys, and is read in pages of 128 to 512 keys. */
const countThresholds = [16, 256, 1024, 2048, 4096];
const bulkBytesMax = 12 * 1024 * 1024;
const longKeysPerRound = 60;
/** etcd's default limits on a transaction, with a margin for the size. */
const txnLimits = { ops: 128, bytes: 1_000_000 };

/** The data of one round. All its keys start with `prefix`. */
export class RoundData {
  readonly prefix: string;
  /** In ascending order. */
  readonly keys: readonly string[];
  readonly #random: Random;
  readonly #valueBytes: number;

  constructor(random: Random, prefix: string) {
    this.#random = random;
    this.prefix = prefix;
    this.#valueBytes = random.pick(valueThresholds);

    const bulkPrefix = `${prefix}b`.padEnd(random.pick([0, 0, 250, 256, 300, 4350]), "m");
    const countMax = Math.floor(bulkBytesMax / (bulkPrefix.length + this.#valueBytes));
    const count = Math.min(this.#near(random.pick(countThresholds)), countMax);
    const bulk = Array.from(
      { length: count },
      (_, index) => `${bulkPrefix}${String(index).padStart(5, "0")}`,
    );
    const long = Array.from({ length: longKeysPerRound }, () => this.#longKey());
    this.keys = [...new Set([...bulk, ...long])].sort();
  }

  /** The end of the range of all keys with the prefix. */
  get end(): string {
    return `${this.prefix}\xff`;
  }

  /** Sorts after every other key of the round. */
  get sentinel(): string {
    return `${this.prefix}z`;
  }

  /** Returns transactions that put about `fraction` of the keys, half of them with `lease`. */
  puts(fraction: number, lease: bigint): Op[][] {
    const txns: Op[][] = [[]];
    let txnBytes = 0;
    for (const key of this.keys.filter(() => this.#random.chance(fraction))) {
      if (txns.at(-1)!.length === txnLimits.ops || txnBytes > txnLimits.bytes) {
        txns.push([]);
        txnBytes = 0;
      }
      txns.at(-1)!.push(this.put(key, this.#random.chance(0.5) ? lease : 0n));
      txnBytes += key.length + this.#valueBytes;
    }
    return txns;
  }

  put(key: string, lease = 0n): Op {
    const value = new Uint8Array(this.#near(this.#valueBytes)).fill(this.#random.below(256));
    return { request: { case: "requestPut", value: { key: bytes(key), value, lease } } };
  }

  /** Deletes most keys, between reads and other writes. The deletions may overlap, and one may be nested. */
  deletion(): Op[] {
    const random = this.#random;
    const remove = (from: string, to: string): Op => {
      const value = { key: bytes(from), rangeEnd: bytes(to), prevKv: random.chance(0.6) };
      return { request: { case: "requestDeleteRange", value } };
    };
    const read = (): Op => ({ request: { case: "requestRange", value: this.range() } });

    const first = `${this.prefix}b`;
    const last = `${this.prefix}y`;
    const most = remove(random.chance(0.7) ? first : this.bound(), random.chance(0.7) ? last : this.bound());
    const nested: Op = { request: { case: "requestTxn", value: { success: [most] } } };
    return [
      this.put(`${this.prefix}a`),
      ...(random.chance(0.3) ? [remove(this.bound(), this.bound())] : []),
      read(),
      random.chance(0.3) ? nested : most,
      read(),
      this.put(`${last}y`),
    ];
  }

  /** A stored key, or a key that differs from the long ones near a threshold. */
  bound(): string {
    return this.#random.chance(0.5) ? this.#random.pick(this.keys) : this.#longKey();
  }

  /** Sorts only by key, because etcd's order of ties is arbitrary. */
  range(): RangeInit {
    const random = this.#random;
    const [from, to] = [this.bound(), this.bound()].sort();
    return {
      key: bytes(from!),
      rangeEnd: bytes(random.pick(["", to!, to!, this.end])),
      limit: BigInt(random.pick([1, 17, 257])),
      sortOrder: numbered(random.below(3)),
      countOnly: random.chance(0.2),
    };
  }

  #near(threshold: number): number {
    return threshold + this.#random.between(-1, 1);
  }

  /**
   * Long keys consist of one repeated byte, with up to two others near thresholds, so they branch from each
   * other there.
   */
  #longKey(): string {
    const random = this.#random;
    let key = this.prefix.padEnd(this.#near(random.pick(keyThresholds)) + random.pick([0, 0, 40]), "m");
    for (let changes = random.below(3); changes > 0; changes--) {
      const at = this.#near(random.pick(keyThresholds)) - 1;
      if (at < key.length) key = key.slice(0, at) + random.pick(["\0", "l", "n", "\xff"]) + key.slice(at + 1);
    }
    return key;
  }
}
