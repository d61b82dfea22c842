/** `etclite utl restore`: validates the flags and calls restore-backup.ts. */

import { stat } from "node:fs/promises";
import { type Goal, timeText } from "../../../backup/plan-restore.ts";
import {
  type Restored,
  restoreBackup,
  restoreStore,
  revisionBump,
} from "../../../backup/restore/restore-backup.ts";
import type { BackupTarget } from "../../../backup/target.ts";
import { backupRecords } from "../../../backup/trust-records.ts";
import type { Revision } from "../../../lib/ids.ts";
import { parseTime, timeFormatHint } from "../../../lib/parse-time.ts";
import type { OnProgress } from "../../../lib/progress-bar.ts";
import { systemClock } from "../../../runtime/system-clock.ts";
import { readSecretFile } from "../../../transport/tls/cluster-secret.ts";
import { currentIdOf } from "../../../transport/tls/secret-rotation.ts";
import type { CommandCall } from "../../flags/command.ts";
import { printResult } from "../../flags/print-result.ts";
import { ExitCode, failWith } from "../exit-codes.ts";
import { loggerTo } from "../log-lines.ts";
import { backupSettingsUnless } from "../member-settings.ts";
import { restoreDestinationOf } from "../restore-member.ts";
import { createSharedLog } from "../restore-shared-log.ts";
import { withTarget } from "./outage-waiter.ts";

export async function restore(call: CommandCall, onProgress?: OnProgress): Promise<number> {
  const { flags, args, output } = call;
  if (args.length > 0) {
    return failWith(
      output,
      ExitCode.badArguments,
      `unknown argument "${args[0]}": specify the backup with --from`,
    );
  }
  const logger = loggerTo(output);
  try {
    const destination = await restoreDestinationOf(call, backupSettingsUnless(flags));
    const from = flags.string("from") || destination.backupTo;
    if (from === "") throw new Error('required flag(s) "from" not set, and no --config-file sets backup-to');
    if (await isFile(from)) {
      throw new Error(`${from} is a file: \`etclite utl snapshot restore\` restores a single snapshot`);
    }
    const goal = goalOf(flags.uint("to-revision"), flags.string("to-time"));
    const keyFile = flags.isGiven("key-file") ? flags.string("key-file") : destination.backupKeyFile;

    await withTarget(call, { location: from, keyFile }, async (target) => {
      const { backupTo, clusterSecretFile } = destination;
      const source = {
        target,
        goal,
        timeline: flags.string("timeline") || undefined,
        bumpRevision: flags.bool("keep-revisions") ? 0 : revisionBump,
        hasClusterSecret: clusterSecretFile !== "",
        hasTrustRecord: from === backupTo && (await hasTrustRecord(target.inner, clusterSecretFile)),
        replacesData: flags.bool("replace"),
        onProgress,
      };
      if ("sharedLog" in destination) {
        if (source.replacesData)
          throw new Error("--replace does not apply to a shared log: restore into a new one");
        const restored = await createSharedLog(destination, logger, (dir) =>
          restoreStore(source, dir, logger),
        );
        printRestored(call, restored, undefined, goal);
      } else {
        const restored = await restoreBackup({ ...source, ...destination }, logger);
        printRestored(call, restored, destination.dataDir, goal);
      }
    });
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

/** False also if the secret file is unusable, which the member reports when it starts. */
async function hasTrustRecord(target: BackupTarget, secretFile: string): Promise<boolean> {
  const file = await readSecretFile(secretFile).catch(() => undefined);
  if (file === undefined) return false;

  const records = await backupRecords(target).load(file);
  return records.some(({ secretId }) => secretId === currentIdOf(file));
}

const isFile = (path: string): Promise<boolean> =>
  stat(path).then(
    (found) => found.isFile(),
    () => false,
  );

/** The recovery point that `--to-revision` and `--to-time` specify. */
export function goalOf(revision: bigint, time: string): Goal {
  if (revision > 0n && time !== "") throw new Error("--to-revision and --to-time are mutually exclusive");
  if (revision > BigInt(Number.MAX_SAFE_INTEGER))
    throw new Error(`--to-revision is too large: the limit is ${Number.MAX_SAFE_INTEGER}`);
  if (revision > 0n) return { revision: Number(revision) as Revision };
  if (time === "") return {};
  const atMs = parseTime(time, Date.now());
  if (atMs !== undefined) return { atMs };
  throw new Error(`--to-time ${JSON.stringify(time)} is not ${timeFormatHint}`);
}

/** `dataDir` is undefined for a shared log. */
function printRestored(call: CommandCall, restored: Restored, dataDir: string | undefined, goal: Goal): void {
  const { point, next, problem, plan, revision } = restored;
  const timeline = plan.history.tip.id;
  const notes = notesOn(restored, goal);

  const result = {
    dataDir,
    timeline,
    time: timeText(point),
    revision: point.revision,
    startRevision: revision,
    next: next && { time: timeText(next), request: next.text },
    problem,
    notes,
  };
  printResult(call, result, [
    `Restored ${dataDir ?? "the shared log"} to ${result.time}, revision ${point.revision} (timeline ${timeline}).`,
    describeLaterChanges(restored),
    ...notes,
  ]);
}

function describeLaterChanges({ next, problem }: Restored): string {
  if (problem !== undefined) return `Later changes could not be read: ${problem}`;
  if (next === undefined) return "The backup contains no later changes.";
  return `First change not restored, at ${timeText(next)}: ${next.text}`;
}

function notesOn({ point, revision, laterTrust }: Restored, { atMs }: Goal): string[] {
  const lines: string[] = [];
  if (atMs !== undefined && atMs > systemClock.wallMs()) {
    lines.push(`${timeText({ atMs })} is in the future: omit the Z to specify a local time.`);
  }
  if (laterTrust?.rows.length) lines.push("Later changes of certificates and cluster secrets were kept.");
  if (laterTrust?.problem !== undefined)
    lines.push(
      `A later revocation may be missing (${laterTrust.problem}): review \`etclite ctl cert list\`.`,
    );
  if (revision > point.revision) {
    lines.push(`The revision was bumped to ${revision}, so that watch clients resynchronize.`);
  }
  return lines;
}
