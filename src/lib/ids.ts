/**
 * Branded numeric types. A brand has no runtime cost and turns mistakes such as passing a term for an index
 * into type errors.
 */

declare const brand: unique symbol;
type Branded<T, Name extends string> = T & { readonly [brand]: Name };

/** A revision of the key space (etcd's "main" revision). Starts at 1 in an empty store. A safe integer. */
export type Revision = Branded<number, "Revision">;

/** How far the revision is raised after acknowledged writes were lost. No client has seen that many. */
export const jumpRevisions = 1_000_000_000;

/** An index in the Raft log. The first entry has index 1. A safe integer. */
export type RaftIndex = Branded<number, "RaftIndex">;
/** A Raft term. A safe integer. */
export type Term = Branded<number, "Term">;

/**
 * Returns the term that continues `term` after the revision has jumped by `jump`, to `revision`. Clients such
 * as Patroni reject a cluster whose term has fallen, and may have seen terms that the data lacks. The term is
 * at least the revision, so that a jump above the revisions of an earlier recovery also leads above its
 * terms.
 */
export const termAfterJump = (term: number, jump: number, revision: number): Term =>
  Math.max(term + jump, revision) as Term;

/** A member ID: an unsigned 64-bit integer. */
export type MemberId = Branded<bigint, "MemberId">;
/** A cluster ID: an unsigned 64-bit integer. */
export type ClusterId = Branded<bigint, "ClusterId">;
/** A lease ID: a signed 64-bit integer. 0n means "no lease". */
export type LeaseId = Branded<bigint, "LeaseId">;

export const noLease = 0n as LeaseId;
/** No member; `None` in etcd's raft library. */
export const noMember = 0n as MemberId;

/**
 * The upper half of a witness's ID ("witn"). Raft's configuration holds only IDs, so the ID itself marks a
 * voter as a witness.
 */
const witnessPrefix = 0x7769_746en;
export const isWitnessId = (id: MemberId): boolean => id >> 32n === witnessPrefix;
export const newWitnessId = (random: bigint): MemberId =>
  ((witnessPrefix << 32n) | BigInt.asUintN(32, random)) as MemberId;
