/**
 * Applies committed entries to the replicated state. Apply is deterministic: timestamps and IDs come from the
 * entries, never from a clock. The logic of each request type is in `requests`.
 */

import { EtcdError, NotAppliedError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { AlarmType } from "../../codec/gen/services.ts";
import { decodeRaftRequest, type RequestHeader } from "../../codec/raft-internal.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import { bytesPerTxnOp, txnOpsDefault } from "../../codec/txn-ops.ts";
import type { V2Request } from "../../codec/v2-request.ts";
import { sameBytes } from "../../lib/bytes.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { Caller } from "../auth/caller.ts";
import type { Alarms } from "../requests/alarm/alarms.ts";
import { kindOf } from "../requests/all-kinds.ts";
import { fromV2 } from "../requests/from-v2.ts";
import type { EntryPosition, Outcome, ProposedRequest } from "../requests/request-kind.ts";
import { applyConfChange } from "./apply-conf-change.ts";
import type { ApplyContext } from "./apply-context.ts";
import { type Done, Proposal } from "./proposal.ts";

/** An entry within both limits is applied without asking for its memory. */
const lightOpsMax = 1024;
const lightBytesMax = 1024 * 1024;

/**
 * Throws `corrupt` for any data request during a CORRUPT alarm, and `noSpace` for a request that adds data
 * during a NOSPACE alarm.
 */
export function checkAlarms(alarms: Alarms, { kind, request }: ProposedRequest): void {
  if (!kind.touchesData) return;
  if (alarms.has(AlarmType.CORRUPT)) throw errors.corrupt();
  if (alarms.has(AlarmType.NOSPACE) && kind.addedBytes(request) > 0)
    throw new NotAppliedError(errors.noSpace());
}

export class Applier {
  readonly #context: ApplyContext;
  /** Whether the warning about ignored v2 API requests has been logged. */
  #hasWarnedV2 = false;

  constructor(context: ApplyContext) {
    this.#context = context;
  }

  /** Applies an entry. For a long-running entry, returns the remaining steps. Any error thrown is fatal. */
  apply(entry: Entry): DiskSteps<void> | undefined {
    const { index, term } = entry;
    this.#context.store.countEntry(entry.data.length);
    if (entry.type !== EntryType.normal) {
      applyConfChange(this.#context, entry);
      return undefined;
    }
    if (this.#context.rejections?.isRejected(index)) {
      this.#context.store.applyNothing(index, term);
      return undefined;
    }
    if (entry.data.length === 0) {
      this.#context.store.applyNothing(index, term);
      this.#context.onLeaderEntry(term);
      return undefined;
    }
    if (entry.decoded instanceof Proposal) {
      const proposal = entry.decoded;
      entry.decoded = undefined; // the log retains entries for a while and must not keep their calls alive
      return this.#applyRequest({ entry, proposed: proposal.request!, proposal });
    }
    // The entry must be decoded: it was proposed by another member or before a restart, or it came back from
    // the leader.
    const { header, body } = decodeRaftRequest(entry.data);
    if (body.kind === "v2") return this.#applyV2(entry, body.v2);
    const { field, bytes } = body.kind === "request" ? body : noRequest;
    const kind = kindOf(field);
    // An operation takes at least 2 bytes.
    const ops = bytes.length > 2 * lightOpsMax ? (kind.countOps?.(bytes) ?? 0) : 0;
    const isLight = ops <= lightOpsMax && bytes.length <= lightBytesMax;
    if (isLight) return this.#applyEncoded(entry, header, kind, bytes);

    // A local proposal has reserved its memory, which does not cover a second decoded request.
    const proposal = this.#context.proposals.find(header.id);
    const local = proposal?.request;
    if (local?.kind === kind && sameBytes(local.bytes, bytes)) {
      const proposed = { kind, request: local.request, bytes, caller: callerOf(header) };
      return this.#applyRequest({ entry, proposed, proposal });
    }

    const steps = this.#applyLarge(entry, header, kind, bytes, ops);
    return this.#context.withMemory?.(ops * bytesPerTxnOp + bytes.length, steps) ?? steps;
  }

  *#applyLarge(
    entry: Entry,
    header: RequestHeader,
    kind: AnyKind,
    bytes: Uint8Array,
    ops: number,
  ): DiskSteps<void> {
    // It was admitted by other limits than this member's, and the kernel may kill the member for it.
    if (ops > txnOpsDefault) yield this.#context.reportLargeEntry(entry.index, ops);
    yield* this.#applyEncoded(entry, header, kind, bytes) ?? [];
  }

  #applyEncoded(
    entry: Entry,
    header: RequestHeader,
    kind: AnyKind,
    bytes: Uint8Array,
  ): DiskSteps<void> | undefined {
    const proposed = { kind, request: kind.decode(bytes), bytes, caller: callerOf(header) };
    // The pending proposal is used only to deliver the result. The request always comes from the entry, so
    // all members apply the same thing even if an ID is reused.
    const found = header.id === 0n ? undefined : this.#context.proposals.find(header.id);
    const proposal = found?.request?.kind === kind ? found : undefined;
    const onReplayed = proposal ? undefined : this.#context.onReplay?.(header.id, proposed);
    return this.#applyRequest({ entry, proposed, proposal, onReplayed });
  }

  #applyV2(entry: Entry, request: V2Request): DiskSteps<void> | undefined {
    const proposed = fromV2(request);
    if (proposed) return this.#applyRequest({ entry, proposed, proposal: undefined });
    const { index, term } = entry;
    this.#context.store.applyNothing(index, term);
    const { method, path } = request;
    if (!this.#hasWarnedV2 && method !== "QGET" && method !== "SYNC") {
      this.#hasWarnedV2 = true;
      const fields = { method, path, index };
      this.#context.logger.warn("ignoring v2 API request; v2 keys are not stored", fields);
    }
    return undefined;
  }

  #applyRequest(applying: Applying): DiskSteps<void> | undefined {
    const guestWriteId = applying.proposal?.request?.origin?.guestWriteId;
    if (guestWriteId !== undefined) this.#context.onGuestWrite?.(guestWriteId);

    try {
      const rest = this.#start(applying);
      return rest && this.#continue(rest, applying);
    } catch (error) {
      return this.#rejectIfCorrupt(error, applying);
    }
  }

  *#continue(rest: Steps<void>, applying: Applying): DiskSteps<void> {
    try {
      yield* rest;
    } catch (error) {
      yield* this.#rejectIfCorrupt(error, applying);
    }
  }

  /**
   * The store has rolled the entry back. No later entry is applied, and no client is notified, until the
   * rejection is durable.
   */
  *#rejectIfCorrupt(error: unknown, applying: Applying): DiskSteps<void> {
    const { rejections, store } = this.#context;
    if (!(error instanceof BackendCorruptError) || rejections === undefined) throw error;

    // The entry may have been acknowledged, so a row that only its response needs must not stop the replay.
    if (applying.onReplayed) {
      yield* this.#applyRequest({ ...applying, onReplayed: undefined }) ?? [];
      return;
    }

    const { index, term } = applying.entry;
    const pause = rejections.beforeRetry?.(index, error, rejections.isSingleMember || isAwaited(applying));
    if (pause !== undefined) {
      yield pause;
      yield* this.#applyRequest(applying) ?? [];
      return;
    }
    if (!rejections.isSingleMember && isAwaited(applying)) return yield* this.#applyAsPeers(applying, error);
    yield rejections.reject(index, error);
    store.applyNothing(index, term);
    this.#finish({ error: EtcdError.from(error) }, applying);
  }

  /**
   * Reapplies the entry as the peers do, without the reads that only its response needs. The call then fails,
   * but the member keeps running.
   */
  *#applyAsPeers(applying: Applying, cause: BackendCorruptError): DiskSteps<void> {
    const rest = this.#applyRequest({ ...applying, proposal: undefined });
    if (rest) yield* rest;
    const { code, message } = EtcdError.from(cause);
    const error = new EtcdError(code, `${message}; the request was applied, but its response is unavailable`);
    this.#context.proposals.finish(applying.proposal!, error);
  }

  /**
   * Checks alarms, checks permissions, then applies. As in etcd, an alarm error takes precedence over a
   * permission error.
   */
  #start(applying: Applying): Steps<void> | undefined {
    const context = this.#context;
    const { entry, proposed } = applying;
    const { kind, request, caller } = proposed;
    let permissionCheck: Steps<void> | undefined;
    const outcome = this.#attempt(entry, () => {
      checkAlarms(context.alarms, proposed);
      if (context.auth.state.enabled) permissionCheck = kind.authorize(context, request, caller);
      return permissionCheck ? undecided : kind.apply(context, request, entry, isAwaited(applying));
    });
    return permissionCheck
      ? this.#applyIfAllowed(permissionCheck, applying)
      : this.#finishOrContinue(outcome, applying);
  }

  /** Completes a long-running permission check before the request has any effect. */
  *#applyIfAllowed(permissionCheck: Steps<void>, applying: Applying): Steps<void> {
    const { entry, proposed } = applying;
    const denial = yield* catchEtcdError(permissionCheck);
    const outcome = this.#attempt(entry, () => {
      if (denial) throw denial;
      return proposed.kind.apply(this.#context, proposed.request, entry, isAwaited(applying));
    });
    const rest = this.#finishOrContinue(outcome, applying);
    if (rest) yield* rest;
  }

  /** Runs `run`. If it throws an EtcdError, the entry only advances the applied index. */
  #attempt({ index, term }: EntryPosition, run: () => Outcome<unknown>): Outcome<unknown> {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.#context.store.applyNothing(index, term);
      return { error };
    }
  }

  #finishOrContinue(outcome: Outcome<unknown>, applying: Applying): Steps<void> | undefined {
    if (!("steps" in outcome)) {
      this.#finish(outcome, applying);
      return undefined;
    }
    // Most requests finish in one step, so a generator is allocated only for those that do not.
    const first = this.#attempt(applying.entry, () => stepOf(outcome));
    if (!("steps" in first)) {
      this.#finish(first, applying);
      return undefined;
    }
    return this.#remainingSteps(outcome, applying);
  }

  *#remainingSteps(unfinished: Unfinished, applying: Applying): Steps<void> {
    for (;;) {
      yield undefined;
      const outcome = this.#attempt(applying.entry, () => stepOf(unfinished));
      if (!("steps" in outcome)) return this.#finish(outcome, applying);
    }
  }

  #finish(outcome: Outcome<unknown>, { proposed, proposal, onReplayed }: Applying): void {
    const { onApplied, proposals } = this.#context;
    const error = "error" in outcome ? outcome.error : undefined;
    const result = "result" in outcome ? outcome.result : undefined;
    onApplied(proposed, error, result);
    onReplayed?.(error, result);
    if (proposal) proposal.isApplied = true;
    if (error?.reason === "noSpace" && !this.#context.alarms.has(AlarmType.NOSPACE)) {
      this.#context.onNoSpace(() => proposal && proposals.finish(proposal, error, result));
      return;
    }
    if (proposal) proposals.finish(proposal, error, result);
  }
}

/**
 * Whether the caller of a request passes the immediate permission checks in the current state. Changes
 * nothing.
 */
export function isPermitted(context: ApplyContext, { kind, request, caller }: ProposedRequest): boolean {
  try {
    if (context.auth.state.enabled) kind.authorize(context, request, caller);
    return true;
  } catch (error) {
    if (error instanceof EtcdError) return false;
    throw error;
  }
}

type AnyKind = ProposedRequest["kind"];

/** A request that is being applied. */
interface Applying {
  readonly entry: EntryPosition;
  readonly proposed: ProposedRequest;
  /** The pending local proposal, if any. */
  readonly proposal: Proposal | undefined;
  /** @see ApplyContext.onReplay */
  readonly onReplayed?: Done | undefined;
}

function isAwaited({ proposal, onReplayed }: Applying): boolean {
  return proposal?.isAwaited === true || onReplayed !== undefined;
}

/** Used for an entry that has data but no request. Field number 0 matches no request type. */
const noRequest = { field: 0, bytes: new Uint8Array(0) };

/** Placeholder outcome while a permission check is still running. */
const undecided: Outcome<unknown> = { result: undefined };

function* catchEtcdError(check: Steps<void>): Steps<EtcdError | undefined> {
  try {
    yield* check;
    return undefined;
  } catch (error) {
    if (error instanceof EtcdError) return error;
    throw error;
  }
}

/** Returns undefined for entries proposed without authentication or by the server itself. */
function callerOf({ username, authRevision }: RequestHeader): Caller | undefined {
  return username === "" && authRevision === 0 ? undefined : { username, authRevision };
}

type Unfinished = Extract<Outcome<unknown>, { steps: Steps<unknown> }>;

function stepOf(unfinished: Unfinished): Outcome<unknown> {
  const step = unfinished.steps.next();
  if (!step.done) return unfinished;
  return unfinished.errorAfterSteps
    ? { error: unfinished.errorAfterSteps, result: step.value }
    : { result: step.value };
}
