/**
 * Checks the members' internal state: the leader of each term, the applied entries and the resulting stores.
 * Members that have applied the same entries must have the same state.
 */

import { createHash } from "node:crypto";
import type { Entry } from "../../../src/codec/raftpb/entry.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import type { MemberId, Revision, Term } from "../../../src/lib/ids.ts";
import { finish } from "../../../src/lib/steps.ts";
import type { RawNode } from "../../../src/raft/raw-node.ts";
import type { Ready } from "../../../src/raft/ready.ts";
import { compareIds } from "../../../src/state/membership/member.ts";
import { decodedRange } from "../../../src/state/mvcc/testing/decode.ts";
import type { SimMember, SimServer } from "../world/sim-member.ts";
import type { Truth } from "./truth.ts";
import { Violation } from "./violation.ts";

/** The metadata buckets that must be identical on all members. */
const buckets = ["lease", "alarm", "members", "members_removed", "cluster", "meta"] as const;

export class MembersCheck {
  readonly #truth: Truth;
  readonly #leaders = new Map<Term, MemberId>();
  /** Hash of the metadata buckets by applied index. */
  readonly #rowsAt = new Map<number, { readonly hash: string; readonly who: string }>();
  readonly #hashKvAt = new Map<string, { readonly hash: number; readonly who: string }>();
  readonly #recovering = new Set<RawNode>();
  /** A crash may undo the end of their recovery. */
  readonly #recovered = new Set<SimMember>();
  elections = 0;
  hashesCompared = 0;
  readonly #nowMs: () => number;

  constructor(truth: Truth, nowMs: () => number) {
    this.#truth = truth;
    this.#nowMs = nowMs;
  }

  /**
   * Checks that no term has two leaders, and that only a member with a loss recovers. Called for each Ready
   * of each member.
   */
  onReady(member: SimMember, node: RawNode, { softState }: Ready): void {
    if (node.isRecovering) {
      const hasReason = member.hasLostWrites || member.hasLostDatabase || this.#recovered.has(member);
      if (!hasReason)
        throw new Violation("log safety", `${member.name} reports a loss, but its disk had none`);
      this.#recovering.add(node);
    } else if (this.#recovering.delete(node)) {
      member.hasLostWrites = false;
      this.#recovered.add(member);
    }
    if (softState?.role === "leader") {
      const known = this.#leaders.get(node.term);
      if (known !== undefined && known !== node.id) {
        throw new Violation("election safety", `two leaders in term ${node.term}`);
      }
      if (known === undefined) this.elections++;
      this.#leaders.set(node.term, node.id);
    }
  }

  /** Called before a member applies entries. */
  onCommitted(member: SimMember, entries: readonly Entry[]): void {
    for (const entry of entries) this.#truth.committed(entry, member.name, this.#nowMs());
  }

  /** Called when a member has applied everything up to `index`. */
  onApplied(member: SimMember, index: number): void {
    const server = member.server;
    if (server === undefined) return;
    const { revision, compactRevision, position } = server.store;
    const where = `${member.name} at entry ${index}`;
    if (position.appliedIndex !== index) {
      throw new Violation("applied index", `${where} has a store at ${position.appliedIndex}`);
    }
    const wanted = this.#truth.revisionAt(index);
    if (revision !== wanted) throw new Violation("revision", `${where} is at ${revision}, not ${wanted}`);
    const compacted = index === 0 ? -1 : this.#truth.entries[index - 1]!.compactRevision;
    if (compactRevision !== compacted) {
      throw new Violation("compact revision", `${where} is at ${compactRevision}, not ${compacted}`);
    }
  }

  /**
   * Checks that running members have the same metadata at the same applied index, and the same HashKV at the
   * same revision.
   */
  compare(members: readonly SimMember[]): void {
    const latest = Math.min(
      ...members.map(({ server }) => server?.store.revision ?? Number.POSITIVE_INFINITY),
    );
    for (const { name, server } of members) {
      // A stopped server closes its backend before a slow disk lets it close its WAL.
      if (server === undefined || server.isStopped || server.store.writeInProgress) continue;
      this.#compareRows(name, server);
      if (Number.isFinite(latest)) this.#compareHashes(name, server, latest as Revision);
    }
  }

  #compareRows(who: string, { store }: SimServer): void {
    const digest = createHash("sha1");
    for (const bucket of buckets) {
      const rows = finish(store.readMeta(bucket));
      digest.update(`${bucket}(`);
      for (const key of [...rows.keys()].sort()) {
        digest.update(key).update("=").update(rows.get(key)!).update(";");
      }
    }
    const hash = digest.digest("hex");
    const index = store.position.appliedIndex;
    const known = this.#rowsAt.get(index);
    if (known === undefined) this.#rowsAt.set(index, { hash, who });
    else if (known.hash !== hash) {
      throw new Violation("equal state", `${who} and ${known.who} have different rows after entry ${index}`);
    } else this.hashesCompared++;
  }

  #compareHashes(who: string, { store }: SimServer, revision: Revision): void {
    if (revision < store.compactRevision) return;
    const { hash, hashRevision, compactRevision } = finish(store.hashByRevision(revision));
    const at = `${hashRevision}/${compactRevision}`;
    const known = this.#hashKvAt.get(at);
    if (known === undefined) this.#hashKvAt.set(at, { hash, who });
    else if (known.hash !== hash) {
      throw new Violation("equal HashKV", `${who} and ${known.who} differ at revision ${at}`);
    } else this.hashesCompared++;
  }

  /** Checks that an idle member's live keys and leases match the committed history. */
  compareWithTruth({ name, server }: SimMember): void {
    if (server === undefined) return;
    const { store } = server;
    const state = this.#truth.stateAt(store.revision);
    const { kvs } = finish(decodedRange(store, { ...everything }));
    const found = kvs.map(
      (kv) => `${toBinaryKey(kv.key)}=${toBinaryKey(kv.value)}@${kv.modRevision}.${kv.version}`,
    );
    const wanted = [...state]
      .map(([key, { value, modRevision, version }]) => `${key}=${value}@${modRevision}.${version}`)
      .sort();
    if (found.sort().join() !== wanted.join()) {
      throw new Violation(
        "state",
        `${name} does not hold what was committed up to revision ${store.revision}`,
      );
    }
    const leases = finish(server.lessor.list()).sort(compareIds).join();
    const wantedLeases = [...this.#truth.leases.keys()].sort(compareIds).join();
    if (store.position.appliedIndex === this.#truth.index && leases !== wantedLeases) {
      throw new Violation("leases", `${name} has leases ${leases}, not ${wantedLeases}`);
    }
  }
}

const everything = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: true,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};
