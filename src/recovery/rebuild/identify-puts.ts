/**
 * Finds the puts in the WAL that wrote versions whose values are lost together with their checksums. An entry
 * shows neither its revision nor whether it took effect. See "Values from the WAL" in DESIGN.md.
 */

import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { AlarmRequest_AlarmAction as AlarmAction } from "../../codec/gen/services.ts";
import { type Compare, CompareResult, CompareTarget, type PutRequest } from "../../codec/kv.ts";
import { decodeRaftRequest, type RequestHeader } from "../../codec/raft-internal.ts";
import { EntryType, type SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { sameBytes } from "../../lib/bytes.ts";
import { noLease, type RaftIndex, type Term } from "../../lib/ids.ts";
import { AuthState, authBuckets } from "../../state/auth/auth-state.ts";
import { checkPut } from "../../state/auth/permission.ts";
import { alarm } from "../../state/requests/alarm/alarm.ts";
import { alarmBucket } from "../../state/requests/alarm/alarms.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import { put } from "../../state/requests/kv/put.ts";
import { everyOp, txn } from "../../state/requests/kv/txn.ts";
import type { BackendPosition, BinaryKey, MetaChange } from "../../storage/backend/backend.ts";
import type { ValueSearch, WantedValue } from "../../storage/backend/sqlite/check/salvage.ts";
import { type SalvageSink, scanWal, type WalFiles } from "../../storage/wal/salvage.ts";

const fieldsOf = (...names: (keyof typeof requestKinds)[]) =>
  new Set(names.map((name) => requestKinds[name].field));

/** If authentication is enabled, a put before one of these may have failed although it is permitted now. */
const permissionChanges = fieldsOf(
  "authEnable",
  "authUserAdd",
  "authUserDelete",
  "authUserChangePassword",
  "authUserGrantRole",
  "authUserRevokeRole",
  "authRoleAdd",
  "authRoleDelete",
  "authRoleGrantPermission",
  "authRoleRevokePermission",
);

export interface PutSource {
  readonly walFiles: WalFiles;
  /** The indexes of the entries that the server rejected. */
  readonly rejected: readonly number[];
}

/**
 * Resolves with the values that are certain, by seq. Holds at most one value for each wanted version.
 * @param position That of the database which `search` describes.
 * @throws as `scanWal`.
 */
export async function identifyPuts(
  { walFiles, rejected }: PutSource,
  position: BackendPosition,
  search: ValueSearch,
): Promise<Map<number, Uint8Array>> {
  const hasAlarm = search.meta.some(({ bucket }) => bucket === alarmBucket);
  if (hasAlarm) return new Map();

  const wantedByKey = new Map(search.wanted.map((wanted) => [wanted.key, wanted]));
  const auth = authStateOf(search.meta);
  const known = { ...search, wantedByKey, position, auth, rejected: new Set(rejected) };
  const { sink } = await scanWal(walFiles, () => new RunFinder(known));
  return sink.values();
}

function authStateOf(meta: readonly MetaChange[]): AuthState {
  const rowsOf = (name: string) =>
    new Map(meta.filter(({ bucket }) => bucket === name).map(({ key, value }) => [key, value!]));

  const auth = new AuthState();
  auth.load(rowsOf(authBuckets.auth), rowsOf(authBuckets.users), rowsOf(authBuckets.roles));
  return auth;
}

/** The database at its position. It has no alarm. */
interface Known extends ValueSearch {
  readonly wantedByKey: ReadonlyMap<BinaryKey, WantedValue>;
  readonly position: BackendPosition;
  readonly auth: AuthState;
  readonly rejected: ReadonlySet<number>;
}

/**
 * Finds the last run of entries that ends at the database's position, and has no gap or overwritten entry.
 */
class RunFinder implements SalvageSink {
  readonly #known: Known;
  #run: Run;
  #last = { index: 0, term: 0 };
  /** Whether a record since `#last` may have replaced entries. */
  #mayHideOverwrite = false;

  constructor(known: Known) {
    this.#known = known;
    this.#run = new Run(known);
  }

  values(): Map<number, Uint8Array> {
    const { appliedIndex, appliedTerm } = this.#known.position;
    const reachesPosition = this.#last.index === appliedIndex && this.#last.term === appliedTerm;
    return reachesPosition ? this.#run.values() : new Map();
  }

  metadata(): void {}

  hardState(): void {}

  unreadable(): void {
    this.#mayHideOverwrite = true;
  }

  snapshot({ index, term }: SnapshotMetadata): void {
    if (index === this.#last.index && term !== this.#last.term) this.#mayHideOverwrite = true;
  }

  position(index: RaftIndex, term: Term): void {
    this.#mayHideOverwrite = index !== this.#last.index || term !== this.#last.term;
  }

  entry(type: EntryType, term: Term, index: RaftIndex, payload: Uint8Array, from: number, to: number): void {
    if (index > this.#known.position.appliedIndex) return;

    // Neighbors of one term come from one leader, whatever was written between them.
    const followsLast = index === this.#last.index + 1;
    const continuesRun = followsLast && (term === this.#last.term || !this.#mayHideOverwrite);
    if (!continuesRun) this.#run = new Run(this.#known);
    this.#last = { index, term };
    this.#mayHideOverwrite = false;

    const hasRequest = type === EntryType.normal && to > from && !this.#known.rejected.has(index);
    if (hasRequest) this.#addRequest(payload.subarray(from, to));
  }

  #addRequest(data: Uint8Array): void {
    const { header, body } = decodeRaftRequest(data);
    if (body.kind !== "request") return;

    if (this.#changesRules(body.field, body.bytes)) this.#run = new Run(this.#known);
    else if (body.field === put.field) this.#run.addPut(header, put.decode(body.bytes));
    else if (body.field === txn.field) this.#run.addTxn(body.bytes);
  }

  /** Whether a put before this request may have failed although the database would accept it. */
  #changesRules(field: number, bytes: Uint8Array): boolean {
    if (field === alarm.field) return alarm.decode(bytes).action !== AlarmAction.GET;
    if (field === requestKinds.authDisable.field) return true;
    return this.#known.auth.enabled && permissionChanges.has(field);
  }
}

/** The puts of a run that may have written a wanted version. */
interface Match {
  /** Undefined if they differ, or if one keeps an earlier value. */
  readonly value: Uint8Array | undefined;
  /** If it is a single put that has certainly taken effect: the number of such puts in the run up to it. */
  readonly certainPuts?: number;
}

/** Consecutive entries, all of which were applied with the alarms and permissions that the database has. */
class Run {
  readonly #known: Known;
  readonly #matches = new Map<WantedValue, Match>();
  /** The number of puts that have certainly taken effect. */
  #certainPuts = 0;
  /** The version with this seq was written within the run, and therefore all later ones. */
  #coveredSeq = Number.POSITIVE_INFINITY;

  constructor(known: Known) {
    this.#known = known;
  }

  values(): Map<number, Uint8Array> {
    const values = new Map<number, Uint8Array>();
    for (const [wanted, match] of this.#matches) {
      if (match.value !== undefined && this.#isCertain(wanted, match)) values.set(wanted.seq, match.value);
    }
    return values;
  }

  addPut(header: RequestHeader, request: PutRequest): void {
    const wanted = this.#wantedBy(request);
    if (!this.#cannotFail(header, request)) {
      if (wanted !== undefined) this.#addCandidate(wanted, request);
      return;
    }

    // The latest version of this key is from this put, or from a later one.
    const latestSeq = this.#known.latestSeqOf(request.key) ?? Number.POSITIVE_INFINITY;
    this.#coveredSeq = Math.min(this.#coveredSeq, latestSeq);
    this.#certainPuts++;
    if (wanted === undefined) return;

    this.#matches.delete(wanted);
    if (!mayWrite(request, wanted)) return;
    this.#matches.set(wanted, { value: Uint8Array.from(request.value), certainPuts: this.#certainPuts });
  }

  addTxn(bytes: Uint8Array): void {
    const { compare, success, failure } = txn.decode(bytes);
    const addBranch = (ops: typeof success, conditions: readonly Compare[]) =>
      everyOp({ compare: [], success: ops, failure: [] }, (op) => {
        if (op.kind !== "put") return true;

        const wanted = this.#wantedBy(op.put);
        const mayHold = wanted !== undefined && !conditions.some((one) => failsBefore(one, wanted));
        if (mayHold) this.#addCandidate(wanted, op.put);
        return true;
      });

    addBranch(success, compare);
    addBranch(failure, []);
  }

  #wantedBy({ key }: PutRequest): WantedValue | undefined {
    return this.#known.wantedByKey.get(toBinaryKey(key));
  }

  #addCandidate(wanted: WantedValue, request: PutRequest): void {
    if (!mayWrite(request, wanted)) return;

    const earlier = this.#matches.get(wanted) ?? { value: Uint8Array.from(request.value) };
    const isSame = earlier.value !== undefined && sameBytes(earlier.value, request.value);
    const agrees = isSame && !request.ignoreValue;
    this.#matches.set(wanted, { value: agrees ? earlier.value : undefined });
  }

  #cannotFail({ username, authRevision }: RequestHeader, request: PutRequest): boolean {
    const { key, lease, ignoreValue, ignoreLease } = request;
    const isUnconditional = key.length > 0 && lease === noLease && !ignoreValue && !ignoreLease;
    if (!isUnconditional) return false;

    const { auth } = this.#known;
    try {
      if (auth.enabled) checkPut(auth, { username, authRevision }, request);
      return true;
    } catch (error) {
      if (error instanceof EtcdError) return false;
      throw error;
    }
  }

  #isCertain(wanted: WantedValue, { certainPuts }: Match): boolean {
    if (!wanted.mayBeSuperseded) return wanted.seq >= this.#coveredSeq;

    // Only the exact revision of the put shows that the key was not written again.
    const laterRevisions = this.#known.position.revision - wanted.modRevision;
    return certainPuts !== undefined && this.#certainPuts - certainPuts === laterRevisions;
  }
}

function mayWrite({ value, lease, ignoreValue, ignoreLease }: PutRequest, wanted: WantedValue): boolean {
  const needsKey = ignoreValue || ignoreLease;
  if (needsKey && wanted.version === 1) return false;

  const fitsValue = ignoreValue || value.length === wanted.valueBytes;
  return fitsValue && (ignoreLease || lease === wanted.lease);
}

/** Whether `compare` was certainly false just before `wanted` was written. */
function failsBefore({ key, rangeEnd, target, result, operand = 0 }: Compare, wanted: WantedValue): boolean {
  const isAboutKey = rangeEnd.length === 0 && toBinaryKey(key) === wanted.key;
  if (!isAboutKey || result !== CompareResult.equal) return false;

  // An earlier write of the same transaction may have changed the key.
  if (wanted.sub > 0) return false;

  const { version, createRevision, previousRevision } = wanted;
  switch (target) {
    case CompareTarget.version:
      return operand !== version - 1;
    case CompareTarget.create:
      return operand !== (version === 1 ? 0 : createRevision);
    case CompareTarget.mod:
      return previousRevision === undefined ? operand === 0 : operand !== previousRevision;
    default:
      return false;
  }
}
