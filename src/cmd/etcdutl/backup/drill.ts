/**
 * `etclite utl drill`: restores a backup into a temporary directory, checks the result, and removes it. It
 * only reads the target.
 */
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Catalog, readCatalog } from "../../../backup/catalog.ts";
import type { EncryptedTarget } from "../../../backup/encrypted-target.ts";
import { expectedWriterOf } from "../../../backup/expected-writer.ts";
import {
  candidateHistories,
  type Goal,
  planAutomaticRestore,
  planRestore,
  type RestorePlan,
  timeText,
} from "../../../backup/plan-restore.ts";
import { checkAuthOffMarker } from "../../../backup/restore/automatic-restore.ts";
import { snapshotSize } from "../../../backup/restore/fetch-snapshot.ts";
import { MeteredTarget } from "../../../backup/restore/metered-target.ts";
import { type Restored, restoreBackup } from "../../../backup/restore/restore-backup.ts";
import { directoryOf } from "../../../backup/target-identity.ts";
import { describeWriter } from "../../../backup/timeline-file.ts";
import type { Config, FieldName } from "../../../config/config.ts";
import { CopyTooLargeError, freeOnDisk } from "../../../datadir/copy-space.ts";
import { type DirReport, inspectDir } from "../../../datadir/offline/inspect.ts";
import { lockStopped, storeOf } from "../../../datadir/offline/open-stopped.ts";
import { messageOf } from "../../../lib/caught.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { OnProgress } from "../../../lib/progress-bar.ts";
import { policyOf } from "../../../recovery/policy.ts";
import { diskSpace } from "../../../runtime/disk/disk-space.ts";
import { exists } from "../../../runtime/files/exists.ts";
import { isWithin, resolveLinks } from "../../../runtime/files/mounts.ts";
import { isInMemory, withTemporaryDir } from "../../../runtime/files/temporary-dir.ts";
import { spaceToRun } from "../../../storage/backend/space.ts";
import { headroomBytesMax } from "../../../storage/backend/sqlite/write/headroom.ts";
import type { CommandCall } from "../../flags/command.ts";
import { printResult } from "../../flags/print-result.ts";
import { ExitCode, failWith } from "../exit-codes.ts";
import { loggerTo } from "../log-lines.ts";
import { backupSettingsUnless, readConfigFlag } from "../member-settings.ts";
import { withTarget } from "./outage-waiter.ts";
import { goalOf } from "./restore.ts";
import { verifyBackup } from "./verify-backup.ts";

/** What the flags specify. */
interface DrillRequest {
  readonly config: Config | undefined;
  readonly location: string;
  readonly keyFile: string;
  readonly goal: Goal;
  readonly timeline: string | undefined;
  readonly allowsPlaintext: boolean;
}

interface Drill extends DrillRequest {
  readonly target: EncryptedTarget;
  readonly catalog: Catalog;
  readonly onProgress?: OnProgress | undefined;
}

/** The output of `-w json`. */
interface Result {
  readonly ok: boolean;
  readonly timeline: string;
  /** Of the recovery point, in RFC 3339. */
  readonly time: string;
  readonly revision: number;
  readonly writtenBy: string | undefined;
  readonly keys: number | undefined;
  /** The duration of the restore. */
  readonly seconds: number;
  readonly bytesRead: number;
  readonly automaticRestore: string;
  readonly problems: readonly string[];
}

interface Verdict {
  readonly text: string;
  /** The member is configured to restore itself, and could not. */
  readonly isProblem: boolean;
}

/**
 * The restore may share a disk with a running member, whose need is unknown. It leaves half of the free
 * space, or the most that a member keeps free for deletions.
 */
async function bytesToKeep(dir: string): Promise<number> {
  const { availableBytes = 0, unprivilegedBytes = availableBytes } = (await diskSpace(dir)) ?? {};

  // The member may not be root. Root's reserved blocks are the last to be used, so they all stay free, unless
  // such a member has nothing left anyway.
  const sharedBytes = unprivilegedBytes > spaceToRun(0) ? unprivilegedBytes : availableBytes;
  const reservedBytes = availableBytes - sharedBytes;
  return reservedBytes + spaceToRun(Math.min(sharedBytes / 2, headroomBytesMax));
}

export async function drill(call: CommandCall, onProgress?: OnProgress): Promise<number> {
  try {
    const request = await requestOf(call.flags);
    const result = await withTarget(call, request, (target) =>
      perform({ ...request, target, onProgress }, call),
    );
    printResult(call, result, linesOf(result));
    return result.ok ? ExitCode.success : ExitCode.error;
  } catch (error) {
    return failWith(call.output, ExitCode.error, error);
  }
}

async function perform(source: Omit<Drill, "catalog">, { flags, output }: CommandCall): Promise<Result> {
  if (flags.bool("all")) {
    const files = await readCatalog(source.target, { mayBlock: true });
    await verifyBackup(source.target, files, (line) => output.err(`${line}\n`), source.onProgress);
  }

  // Reading every file can take hours, in which retention deletes some. The restore therefore has its own
  // listing.
  const startMs = performance.now();
  const settings = { ...source, catalog: await readCatalog(source.target, { skipSizes: true }) };
  const { target, catalog, goal, timeline } = settings;
  const plan = planRestore(candidateHistories(catalog, target.location, timeline), goal);
  const parent = await chooseParent(flags.string("temp-dir"), settings, plan);

  return withTemporaryDir(join(parent, "etclite-drill-"), (dataDir) => {
    output.err(`Restoring ${target.location} into ${dataDir}, which is removed afterwards.\n`);
    return restoreAndCheck(dataDir, settings, startMs, loggerTo(output, "warn"));
  });
}

async function restoreAndCheck(
  dataDir: string,
  drill: Drill,
  startMs: number,
  logger: Logger,
): Promise<Result> {
  const metered = new MeteredTarget(drill.target, new AbortController().signal);
  const restored = await restoreInto(dataDir, { ...drill, metered }, logger);
  const seconds = Math.round(performance.now() - startMs) / 1000;

  const report = await inspect(dataDir);
  const automatic = await checkAutomaticRestore(drill, restored, dataDir);
  const problems = [
    ...report.problems,
    ...backupProblemsOf(restored),
    ...(automatic.isProblem ? [cannotRestoreItself] : []),
  ];

  const { point, plan } = restored;
  const { id, info } = plan.history.tip;
  return {
    ok: problems.length === 0,
    timeline: id,
    time: timeText(point),
    revision: point.revision,
    writtenBy: info && describeWriter(info),
    keys: report.store?.keys,
    seconds,
    bytesRead: metered.bytes,
    automaticRestore: automatic.text,
    problems,
  };
}

const linesOf = (result: Result): string[] => [
  `recovery point: ${result.time}, revision ${result.revision} (timeline ${result.timeline})`,
  `written by: ${result.writtenBy ?? "unknown"}`,
  `keys: ${result.keys ?? "unknown"}`,
  `restore: ${result.seconds.toFixed(1)} s, ${humanBytes(result.bytesRead)} read`,
  `automatic restore: ${result.automaticRestore}`,
  ...result.problems.map((problem) => `problem: ${problem}`),
  result.ok ? "the drill has passed" : "the drill has failed",
];

const cannotRestoreItself = "a member with this configuration and an empty disk would wait for an operator";

/** Where the drill must not write, and what decides whether the member would restore itself. */
const drilledSettings: readonly FieldName[] = [
  "name",
  "dataDir",
  "walDir",
  "recovery",
  "initialCluster",
  "initialClusterState",
  "initialClusterToken",
  "enableAuthorization",
  "clusterSecretFile",
];

async function requestOf(flags: CommandCall["flags"]): Promise<DrillRequest> {
  const config = await readConfigFlag(flags, [...drilledSettings, ...backupSettingsUnless(flags)]);
  const from = flags.string("from") || config?.backupTo;
  if (!from) throw new Error('required flag(s) "from" not set, and no --config-file sets backup-to');

  const goal = goalOf(flags.uint("to-revision"), flags.string("to-time"));
  const keyFile = flags.isGiven("key-file") ? flags.string("key-file") : (config?.backupKeyFile ?? "");
  const allowsPlaintext = flags.bool("allow-plaintext");
  const timeline = flags.string("timeline") || undefined;
  return { config, location: from, keyFile, goal, timeline, allowsPlaintext };
}

/**
 * Returns the directory in which the temporary one is created: the first that probably has enough space, or
 * else the one with the most.
 * @throws Error with the reason to reject each candidate.
 */
async function chooseParent(given: string, { config, target }: Drill, plan: RestorePlan): Promise<string> {
  const bytes = await snapshotSize(target, plan);
  const reserved = [directoryOf(target.location), config?.dataDir ?? "", config?.walDir ?? ""].filter(
    Boolean,
  );

  const reasonToReject = async (dir: string) => {
    if (!(await exists(dir))) return `${dir} does not exist`;
    for (const other of reserved) {
      const isInside = isWithin(await resolveLinks(dir), await resolveLinks(other));
      if (isInside) return `${dir} is inside ${other}, which a drill must not change`;
    }
    if (given === "" && (await isInMemory(dir))) return `${dir} is in memory`;
    return undefined;
  };

  const reasons: string[] = [];
  let largest: { readonly dir: string; readonly freeBytes: number } | undefined;
  for (const dir of new Set(given === "" ? [tmpdir(), "/var/tmp"] : [given])) {
    // Under `sudo -u`, TMPDIR may be in a directory of another user.
    const reason = await reasonToReject(dir).catch(messageOf);
    if (reason !== undefined) {
      reasons.push(reason);
      continue;
    }

    // The entries after the snapshot may enlarge the database.
    const freeBytes = (await freeOnDisk(dir)) - (await bytesToKeep(dir));
    if (freeBytes >= 2 * bytes) return dir;
    if (largest === undefined || freeBytes > largest.freeBytes) largest = { dir, freeBytes };
  }
  if (largest !== undefined) return largest.dir;

  throw new Error(`no directory for the drill: ${reasons.join("; ")}. Specify another with --temp-dir`);
}

async function restoreInto(
  dataDir: string,
  { metered, catalog, goal, timeline, onProgress }: Drill & { readonly metered: MeteredTarget },
  logger: Logger,
): Promise<Restored> {
  const source = { target: metered, catalog, goal, timeline, bumpRevision: 0, onProgress };
  // No server starts on the result, so the member is arbitrary.
  const initialCluster = new Map([["drill", ["http://localhost:2380"]]]);
  const member = { dataDir, walDir: undefined, name: "drill", initialCluster, initialClusterToken: "drill" };
  const keptBytes = await bytesToKeep(dataDir);
  return restoreBackup({ ...source, ...member, keptBytes }, logger).catch((error: unknown) => {
    if (error instanceof CopyTooLargeError) {
      error.message +=
        ". A drill leaves up to half of the free space to a running member, so allow twice the database's size, " +
        "or specify another directory with --temp-dir";
    }
    throw error;
  });
}

async function inspect(dataDir: string): Promise<DirReport> {
  const locked = await lockStopped(dataDir, undefined, undefined);
  return (await inspectDir(locked).finally(locked.release)).report;
}

/** A restore works around these, at the cost of time or of later recovery points. */
function backupProblemsOf({ problem, plan, snapshot }: Restored): string[] {
  const best = plan.snapshots[0]!;
  return [
    ...(problem === undefined ? [] : [`later changes could not be read: ${problem}`]),
    ...(snapshot === best ? [] : [`${best.name} could not be read, so an earlier snapshot was used`]),
  ];
}

/** Applies the conditions of automatic-restore.ts, except that no other cluster may be running. */
async function checkAutomaticRestore(drill: Drill, restored: Restored, dataDir: string): Promise<Verdict> {
  const { config, target, catalog } = drill;
  const untested = (text: string) => ({ text, isProblem: false });
  if (config === undefined) return untested("not tested without --config-file");
  if (policyOf(config).onEmpty !== "restore") return untested("not enabled in this configuration");

  const overridesConfig =
    target.location !== config.backupTo || drill.keyFile !== config.backupKeyFile || drill.allowsPlaintext;
  if (overridesConfig) return untested("not tested with --from, --key-file or --allow-plaintext");

  try {
    const plan = planAutomaticRestore(catalog, target.location, expectedWriterOf(config));
    const isSamePoint =
      plan.history.tip === restored.plan.history.tip && plan.chain.to.index === restored.point.index;
    if (!isSamePoint)
      return untested(`would choose revision ${plan.chain.to.revision}, which was not tested`);

    await checkAuthOffMarker(target, await storeOf(dataDir), config.enableAuthorization);
    return { text: "would succeed", isProblem: false };
  } catch (error) {
    return { text: `would fail: ${messageOf(error)}`, isProblem: true };
  }
}
