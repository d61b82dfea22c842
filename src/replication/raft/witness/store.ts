/** The witness's record, the store that holds it, and what a member reports about both. */
import type { LogPosition } from "../../../codec/raftpb/entry.ts";
import { decodeState } from "../../../lib/state-file.ts";
import type { EmptyTail } from "../../../raft/witness.ts";

/** The witness's complete state. IDs are hexadecimal, as in `member list`. */
export interface WitnessRecord {
  /** The witness's ID among Raft's voters. It is random and never reused. */
  readonly id: string;
  /** The latest term that the witness has granted; 0 if none. */
  readonly term: number;
  /** The member that it granted the term to. While `term` is 0, the member that created the record. */
  readonly holder: string;
  /** The latest term in which both members are known to have stored an entry. */
  readonly pairedTerm?: number | undefined;
  /**
   * The `storeId` that it was written to. In any other store it counts as missing. A retired record has none,
   * and counts everywhere.
   */
  readonly store?: string | undefined;
  /** Set if a solo leader has written it again. Its peer may still use the original, at another location. */
  readonly isRecreated?: boolean | undefined;
  /** Set if the holder has stopped: the end of its log, and the `base` of its claim. */
  readonly released?: (EmptyTail & { readonly base: LogPosition }) | undefined;
}

/** A member's own note of its consecutive solo terms, of which `term` is the latest. */
export interface Claim extends Pick<WitnessRecord, "id" | "term" | "holder"> {
  /** The end of its log before the first of them. */
  readonly base: LogPosition;
  /** The end of its log before each of the latest of them, in log order. */
  readonly starts?: readonly LogPosition[];
  /**
   * The peer whose log contradicts a committed entry, or the reverse. A member that has not led alone then
   * has a claim too.
   */
  readonly divergedFrom?: string | undefined;
  /** The end of its log, if it may have released the record or has never held it. */
  readonly endIndex?: number;
  /** Set once it has lost a split brain. */
  readonly hasYielded?: boolean;
  /** Only in a message: the sender's revision. */
  readonly revision?: number;
}

export interface ClaimFile {
  /** What the previous process saved. */
  readonly initial: Claim | undefined;
  /** Resolves when the claim is durable. Calls must not overlap. */
  save(claim: Claim): Promise<void>;
}

const isId = (text: unknown) => typeof text === "string" && /^[0-9a-f]{1,16}$/.test(text);
const isPosition = ({ index, term }: LogPosition) =>
  Number.isSafeInteger(index) && Number.isSafeInteger(term);

function isRecord({ id, term, holder, released }: WitnessRecord): boolean {
  if (!isId(id) || !isId(holder) || !Number.isSafeInteger(term)) return false;
  if (released === undefined) return true;

  const { base, after, terms } = released;
  if (!isPosition(base) || !isPosition(after)) return false;

  const isAscending = terms.every(
    (each, at) => Number.isSafeInteger(each) && each >= (terms[at - 1] ?? after.term),
  );
  const lastTerm = terms.at(-1) ?? after.term;
  return isAscending && lastTerm === term;
}

/** A stored value is the JSON of the latest record, with those of other clusters in `others`. */
export const formatRecords = ([first, ...others]: readonly WitnessRecord[]): string =>
  JSON.stringify({ ...first, others: others.length > 0 ? others : undefined });

/** Returns undefined if `value` is anything else. */
export function parseRecords(value: string): WitnessRecord[] | undefined {
  try {
    const { others = [], ...first } = JSON.parse(value) as WitnessRecord & { others?: WitnessRecord[] };
    const records = [first, ...others];
    return records.every(isRecord) ? records : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns undefined unless `text` is a claim. A file has a checksum; for a peer's message, `decode` is
 * `JSON.parse`.
 */
export function parseClaim(
  text: string,
  decode: (text: string) => Claim | undefined = decodeState,
): Claim | undefined {
  try {
    const claim = decode(text);
    if (!claim || !isRecord(claim)) return undefined;

    const positions = [claim.base, ...(claim.starts ?? [])];
    return positions.every(isPosition) ? claim : undefined;
  } catch {
    return undefined;
  }
}

/** A stored value, and an opaque version that differs between any two different values. */
export interface Versioned {
  readonly value: string;
  readonly version: string;
  /** Tells the store from a copy of it, as far as that is possible: etcd's cluster ID, or the bucket. */
  readonly storeId: string;
}

/** The store has rejected a request because of its rate. The request has had no effect. */
export class ThrottledError extends Error {}

/**
 * One linearizable register, such as an etcd key or an S3 object. Every method rejects with an error that
 * names the cause if the store cannot be used, and as soon as `signal` is aborted. A write that rejects may
 * still take effect, once, unless the error is a `ThrottledError`.
 */
export interface WitnessStore {
  /** The location, without credentials. */
  readonly displayName: string;
  /** Whether servers of this kind are known to let two concurrent swaps succeed. */
  readonly mayRace?: boolean;
  /** Resolves with undefined only if the store confirms that there is no value. */
  read(signal: AbortSignal): Promise<Versioned | undefined>;
  /**
   * Atomically writes `value` if the current version is `version`, or if both are undefined. Resolves with
   * whether it did.
   */
  swap(version: string | undefined, value: string, signal: AbortSignal): Promise<boolean>;
  /** Deletes the value, if there is one. */
  delete(signal: AbortSignal): Promise<void>;
}

/** One member's view of the witness. It survives `JSON.stringify`. */
export interface WitnessStatus {
  /** Hexadecimal. */
  readonly memberId: string;
  readonly name: string;
  /** The witness's ID in Raft's configuration; undefined if the cluster has no witness, or on a learner. */
  readonly witnessId: string | undefined;
  /** The store's `displayName`; undefined if this member has no `--witness`, or is a learner. */
  readonly location: string | undefined;
  /** Whether this member's latest request to the store succeeded. */
  readonly isReachable: boolean;
  /** As of the latest successful request; undefined if there was no record. */
  readonly record: WitnessRecord | undefined;
  /** Whether this member leads without its peer, so that new writes may have only one copy. */
  readonly isSolo: boolean;
  /** Whether the witness would elect this member if its peer failed now. */
  readonly canTakeOver: boolean;
  /** Why it would not, or why the witness has not been added, and the fix. Undefined if nothing is wrong. */
  readonly problem: string | undefined;
}

/** What the operator can see and do. */
export interface WitnessControl {
  /**
   * This member's view as of its latest request to the store, which it repeats every hour, and sooner after a
   * failure.
   */
  readonly status: WitnessStatus;
  /** Whether this member knows that its history and its peer's have diverged. */
  readonly hasSplitBrain: boolean;
  /** Makes both voters read the record, and returns their views, this member's first. Never rejects. */
  inspect(): Promise<WitnessStatus[]>;
  /**
   * Removes the witness from the cluster and deletes its record. It is added again only after this member has
   * restarted with `--witness`.
   * @throws EtcdError if there is no witness, or if the cluster needs it for its quorum.
   */
  remove(): Promise<void>;
  /**
   * Call as soon as a shutdown is requested. If both members stop together, a solo term would keep one from
   * starting alone.
   */
  prepareToStop(): void;
}
