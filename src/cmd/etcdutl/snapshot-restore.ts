/** `etcdutl snapshot restore`: validates the flags and restores a data directory or a shared log. */
import type { OnProgress } from "../../lib/progress-bar.ts";
import type { CommandCall } from "../flags/command.ts";
import { describeRestoredTrust } from "./describe-trust.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { loggerTo } from "./log-lines.ts";
import { importSnapshot, restoreDataDir } from "./restore-data-dir.ts";
import { restoreDestinationOf } from "./restore-member.ts";
import { createSharedLog } from "./restore-shared-log.ts";
import { defaultClusterToken } from "./snapshot-restore-flags.ts";

/** Leaves half of the revisions that a store can count. */
const bumpMax = BigInt(Number.MAX_SAFE_INTEGER) / 2n;

export async function snapshotRestore(call: CommandCall, onProgress: OnProgress): Promise<number> {
  const { flags, args, output } = call;
  const [snapshotPath] = args;
  if (snapshotPath === undefined || args.length !== 1) {
    return failWith(output, ExitCode.badArguments, "snapshot restore requires exactly one argument");
  }
  const bumpRevision = flags.uint("bump-revision");
  if (bumpRevision > 0n !== flags.bool("mark-compacted")) {
    return failWith(output, ExitCode.badArguments, "--mark-compacted required if --revision-bump > 0");
  }
  try {
    if (bumpRevision > bumpMax) throw new Error(`--bump-revision is too large: the limit is ${bumpMax}`);
    const options = {
      snapshotPath,
      ...(await restoreDestinationOf(call)),
      skipHashCheck: flags.bool("skip-hash-check"),
      bumpRevision: Number(bumpRevision),
      onProgress,
    };
    const logger = loggerTo(output);
    const { certificates } =
      "sharedLog" in options
        ? await createSharedLog(options, logger, (dir) => importSnapshot(options, dir, logger))
        : await restoreDataDir(options, logger);
    for (const line of await describeRestoredTrust(certificates, options.clusterSecretFile))
      output.out(`${line}\n`);
    if ("sharedLog" in options) return ExitCode.success;

    const mayReuseToken =
      !flags.isGiven("initial-cluster-token") || options.initialClusterToken === defaultClusterToken;
    if (options.initialCluster.size > 1 && mayReuseToken) {
      logger.warn(
        "a running cluster with the same members and token would accept this member regardless of its data: " +
          "stop all members, and restore the same file on each with a new --initial-cluster-token",
      );
    }
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}
