/** Turns the error with which a member has stopped into a fact. */
import { CorruptionError, isCorruption } from "../codec/errors/etcd-error.ts";
import { CopyTooLargeError } from "../datadir/copy-space.ts";
import { LostEntriesError } from "../lib/assert.ts";
import { LostDataError, RepairWantedError, UnusableFilesError } from "../lib/lost-data-error.ts";
import { DuplicateMemberError } from "../replication/raft/duplicate-member.ts";
import { BumpRequiredError } from "../replication/raft/revision-bump.ts";
import { CorruptTailError } from "../replication/raft/start/wal-tail.ts";
import { RestartError } from "../replication/shared-log/restart-error.ts";
import { BackendCopyError } from "../storage/backend/errors.ts";
import type { Failed, RepairFailure } from "./facts.ts";

const lostDataErrors = [LostDataError, LostEntriesError, CorruptionError];

/** The rows of a cluster member could make it diverge, so it repairs nothing from its own files. */
export const hasPeers: RepairFailure = { kind: "has peers", reason: "it has peers" };

/** Whether `error` means that this member's data is unusable, although its peers may have an intact copy. */
export function isLostData(error: unknown): error is Error {
  if (!(error instanceof Error)) return false;
  return lostDataErrors.some((kind) => error instanceof kind) || isLostData(error.cause);
}

/** Classifies the error with which a member has stopped. */
export function failedWith(caught: unknown, wasServing: boolean): Failed {
  const error = caught instanceof Error ? caught : new Error(String(caught));

  // Until its stack is formatted, an error in V8 retains the receivers of its frames, and through them the
  // stopped server.
  for (let next: unknown = error; next instanceof Error; next = next.cause) void next.stack;

  const hasUnusableFiles = error instanceof UnusableFilesError || isCorruption(error);
  const failed: Failed = { state: "failed", error, kind: kindOf(error), hasUnusableFiles, wasServing };
  if (error instanceof CopyTooLargeError) return { ...failed, shortage: error.shortage };
  if (error instanceof CorruptTailError) return { ...failed, corruptTail: error };
  if (!(error instanceof RepairWantedError)) return failed;

  return { ...failed, servedRevision: error.revision, repair: error.hasPeers ? hasPeers : undefined };
}

function kindOf(error: Error): Failed["kind"] {
  if (error instanceof BumpRequiredError) return "needs bump";
  if (error instanceof DuplicateMemberError) return "duplicate";

  // An inconsistent copy of the backend is a deployment error, like a wrong flag. The disk will not recover
  // from it.
  if (isCorruption(error) && !(error instanceof BackendCopyError)) return "corruption";
  return error instanceof RestartError || isLostData(error) ? "lost data" : "other";
}
