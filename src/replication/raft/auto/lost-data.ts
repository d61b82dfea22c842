/**
 * Classifies the errors that mean a member's data is unusable, although its peers may have an intact copy.
 */
import { CorruptionError } from "../../../errors/etcd-error.ts";
import { LostEntriesError } from "../../../lib/assert.ts";
import { LostDataError } from "../../../lib/lost-data-error.ts";
import { WalCorruptError } from "../../../wal/wal.ts";

const kinds = [LostDataError, LostEntriesError, WalCorruptError, CorruptionError];

export const isLostData = (error: unknown): error is Error =>
  error instanceof Error && (kinds.some((kind) => error instanceof kind) || isLostData(error.cause));
