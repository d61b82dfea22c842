/** The witness's record, the store that holds it, and what a member reports about both. */

/** The witness's complete state. IDs are hexadecimal, as in `member list`. The store holds it as JSON. */
export interface WitnessRecord {
  /** The witness's ID among Raft's voters. It is random and never reused. */
  readonly id: string;
  /** The latest term that the witness has granted; 0 if none. */
  readonly term: number;
  /** The member that it granted the term to. While `term` is 0, the member that created the record. */
  readonly holder: string;
}

/** A stored value, and an opaque version that differs between any two different values. */
export interface Versioned {
  readonly value: string;
  readonly version: string;
}

/**
 * One linearizable register, such as an etcd key or an S3 object. Every method rejects with an error that names the cause if the
 * store cannot be used, and as soon as `signal` is aborted. A write that rejects may still take effect, once.
 */
export interface WitnessStore {
  /** The location, without credentials. */
  readonly displayName: string;
  /** Resolves with undefined only if the store confirms that there is no value. */
  read(signal: AbortSignal): Promise<Versioned | undefined>;
  /** Atomically writes `value` if the current version is `version`, or if both are undefined. Resolves with whether it did. */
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
  /** This member's view as of its latest request to the store, which it repeats every hour, and sooner after a failure. */
  readonly status: WitnessStatus;
  /** Makes both voters read the record, and returns their views, this member's first. Never rejects. */
  inspect(): Promise<WitnessStatus[]>;
  /**
   * Removes the witness from the cluster and deletes its record. It is added again only after this member has restarted with
   * `--witness`.
   * @throws EtcdError if there is no witness, or if the cluster needs it for its quorum.
   */
  remove(): Promise<void>;
  /** Call as soon as a shutdown is requested. If both members stop together, a solo term would keep one from starting alone. */
  prepareToStop(): void;
}
