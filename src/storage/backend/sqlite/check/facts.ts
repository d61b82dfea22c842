/** The facts that two tables record, and that the check compares. See DESIGN.md. */
import type { Row } from "../format/record.ts";
import { FactSums, type Sign } from "./fact-sums.ts";

const Kind = { version: 1, repeatedVersion: 2, latest: 3, milestone: 4, lease: 5 } as const;

/** Each fact is about the key that was selected last. */
export class Facts {
  readonly #sums = new FactSums();

  get isBalanced(): boolean {
    return this.#sums.isBalanced;
  }

  /** False for every key about which the tables disagree, and for a few others. */
  get isKeyBalanced(): boolean {
    return this.#sums.isKeyBalanced;
  }

  selectKey(storedKey: Uint8Array): void {
    this.#sums.selectKey(storedKey, 0, storedKey.length);
  }

  selectKeyOf(row: Row): void {
    this.#sums.selectKey(row.bytes, row.keyAt, row.keyEnd);
  }

  /** A row of `log`, which exactly one lineage lists together with its link. */
  version(sign: Sign, seq: number, chain: number, link: number): void {
    this.#addVersion(Kind.version, sign, seq, chain, link);
  }

  /** If a key's latest version is a milestone, its row in `cur` or `tombstone` repeats that lineage. */
  repeatedVersion(sign: Sign, seq: number, chain: number, link: number): void {
    this.#addVersion(Kind.repeatedVersion, sign, seq, chain, link);
  }

  /** The metadata of a key's latest version, which `log` shares with `cur` or `tombstone`. */
  latest(sign: Sign, row: Row): void {
    const sums = this.#sums;
    sums.start(Kind.latest);
    sums.mix(row.modRevision);
    sums.mix(row.sub);
    sums.mix(row.createRevision);
    sums.mix(row.version);
    sums.mix(row.valueBytes);
    sums.mixBytes(row.bytes, row.leaseAt, row.leaseEnd);
    sums.add(sign);
  }

  /** A row of `milestone`, at which exactly one later lineage ends. */
  milestone(sign: Sign, seq: number, chain: number): void {
    this.#addVersion(Kind.milestone, sign, seq, chain, 0);
  }

  /** The lease of a live key, which `cur` shares with `leased`. It has the form of `leaseBytes`. */
  lease(sign: Sign, lease: Uint8Array): void {
    this.#sums.start(Kind.lease);
    this.#sums.mixBytes(lease, 0, lease.length);
    this.#sums.add(sign);
  }

  #addVersion(kind: number, sign: Sign, seq: number, chain: number, link: number): void {
    const sums = this.#sums;
    sums.start(kind);
    sums.mix(seq);
    sums.mix(chain);
    sums.mix(link);
    sums.add(sign);
  }
}
