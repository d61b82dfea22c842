/** Runs the recovery loop on real disks and ports, for the binary, `Etcd.start` and `EtcdCluster` alike. */

import { join } from "node:path";
import type { Config } from "../config/config.ts";
import { checkIgnoredSettings } from "../config/ignored-settings.ts";
import {
  type HistoryState,
  newGenerationId,
  readHistoryState,
  writeHistoryState,
} from "../datadir/history-state.ts";
import { takeInventory } from "../datadir/inventory.ts";
import { KilledRepairs } from "../datadir/killed-repairs.ts";
import { dirsOf, memberDirOf, names, storesDirOf } from "../datadir/layout.ts";
import { SpaceWait, type WaitEnd } from "../datadir/space-wait.ts";
import { type EtcdUrl, parseEtcdUrl } from "../lib/etcd-url.ts";
import type { Logger } from "../lib/logger.ts";
import { whileWorking } from "../lib/service-status.ts";
import { sleep } from "../lib/sleep.ts";
import { withFsckRemedy } from "../lib/system-error.ts";
import { withRepairCommand } from "../recovery/commands.ts";
import type { CopyStep } from "../recovery/decide-copy.ts";
import { forcedAgainWaitMs } from "../recovery/decide-force.ts";
import type { Policy } from "../recovery/facts.ts";
import type { RecoveryHost } from "../recovery/host.ts";
import { runRecovery } from "../recovery/loop.ts";
import { policyOf } from "../recovery/policy.ts";
import type { Announcer, Rebuilder } from "../recovery/rebuild/perform.ts";
import { describeLostWrites } from "../recovery/report.ts";
import type {
  HaltStep,
  OpenStep,
  RebaseStep,
  RepairStep,
  RestoreOverStep,
  WaitStep,
} from "../recovery/steps.ts";
import type { SurveyWal } from "../recovery/survey-once.ts";
import { describeWaysOut, waysOutOfStale, waysOutOfStaleCluster } from "../recovery/ways-out.ts";
import type { RejoinRequest } from "../replication/raft/auto/auto-bootstrap.ts";
import { DuplicateMemberError } from "../replication/raft/duplicate-member.ts";
import type { VoterData } from "../replication/raft/start/bootstrap.ts";
import { rm } from "../runtime/disk/claimed-files.ts";
import { exists } from "../runtime/files/exists.ts";
import { randomU64 } from "../runtime/random.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { type KnownMember, parseMembers } from "../server/known-members.ts";
import { BackendCorruptError } from "../storage/backend/errors.ts";
import { MemberList } from "./auto/member-list.ts";
import type { BackupRecovery } from "./backup/backup-recovery.ts";
import { type MemberOptions, openMember, type RunningMember, rejoinMember } from "./member.ts";
import { checkStart } from "./start-checks.ts";
import { StartError } from "./start-error.ts";
import { whileStarting } from "./startup/startup-probes.ts";

export interface SuperviseOptions
  extends Pick<
    MemberOptions,
    | "config"
    | "logger"
    | "peers"
    | "lastingMetrics"
    | "witnessStore"
    | "faults"
    | "startKind"
    | "replacesEtcd"
    | "editedConfig"
    | "onProblems"
  > {
  /** Requests a shutdown. */
  readonly signal: AbortSignal;
  /**
   * Whether the member may now halt, or wait for an operator or for its backup. Otherwise it fails with the
   * reason.
   */
  readonly mayWait: () => boolean;
  /** Called before each such wait, and if the member needs its peers. Either wait may never end. */
  readonly onWait?: (() => void) | undefined;
  /** Called after a loss of writes or a repair. `text` continues a sentence whose subject is the member. */
  readonly onRecovery?: ((text: string) => void) | undefined;
  /** Called whenever a member has opened its ports, and again when it is ready. A restart keeps the ports. */
  readonly onServing: (member: RunningMember, isReady: boolean) => void;
  /** Called before that member is stopped. `fatal` is set if it has failed, and will not start again. */
  readonly onClosing?: ((fatal: Error | undefined) => void) | undefined;
}

/**
 * Starts a member, and restarts, repairs or restores it as its settings permit. Resolves when it has stopped,
 * on request or after its removal from the cluster. Nothing is left open, also on failure. The caller must
 * hold the process meanwhile: between two steps, no port may be open.
 * @throws ConfigError, a system error, or the error that has stopped the member.
 */
export function superviseMember(options: SuperviseOptions): Promise<void> {
  return supervise(options).catch((error: unknown) => {
    throw withRepairCommand(withFsckRemedy(error), options.config);
  });
}

async function supervise(options: SuperviseOptions): Promise<void> {
  const { config, logger, signal, onWait } = options;
  await checkStart(config, process.env, logger);
  await checkBootstrapSettings(config);

  const members = await MemberList.open(config, logger);
  const environment = {
    logger,
    signal,
    onWait,
    get config() {
      return { ...config, initialCluster: members.initialCluster };
    },
  };
  const hasBackup = config.backupTo !== "";
  const backup = hasBackup
    ? new (await import("./backup/backup-recovery.ts")).BackupRecovery(environment)
    : undefined;

  try {
    await runRecovery(new MemberHost(options, members, backup));
  } finally {
    await members.stop();
  }
}

/**
 * @throws ConfigError if the member has no data, and ignores a setting that was meant to decide where it
 * belongs, or to protect its data.
 */
async function checkBootstrapSettings(config: Config): Promise<void> {
  if (!config.ignoredSettings.some(({ decidesBootstrap }) => decidesBootstrap)) return;

  const found = await takeInventory(dirsOf(config));
  const hasOwnData = found.hasWal || found.databases.length > 0;
  const hasDataToImport = found.etcd !== "none";
  if (!hasOwnData && !hasDataToImport) checkIgnoredSettings(config);
}

/** A member with intact data never needs it. */
const loadRebuild = () => import("../recovery/rebuild/perform.ts");

/**
 * How long a halted member leaves out a step during which it was killed. The kills may have had another cause
 * than its memory, and nobody may be on site.
 */
const killedStepDelayMs = 3_600_000;

class MemberHost implements RecoveryHost<RunningMember> {
  readonly clock = systemClock;
  readonly newGenerationId = newGenerationId;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  readonly #options: SuperviseOptions;
  readonly #members: MemberList;
  readonly #storesDir: string;
  readonly #killedRepairs: KilledRepairs;
  readonly #startedMs = systemClock.monotonicMs();
  /** @see MemberOptions.runId */
  readonly #runId = randomU64().toString(16);
  readonly #spaceWait = new SpaceWait(systemClock);
  /** Undefined without `--backup-to`. The loop then takes no step that uses it. */
  readonly #backup: BackupRecovery | undefined;
  /** The configuration with the ports that were bound. */
  #boundConfig: Config;
  /** That of the latest `open`, which a repair after it continues. @see MemberOptions.startId */
  #startId: string | undefined;
  /** What was last reported for the running member. */
  #staleReason: string | undefined;
  /** Set once this process has given up writes. */
  #loss: string | undefined;
  /** The membership when the member last stopped. Undefined if it has not run. */
  #lastMembers: readonly KnownMember[] | undefined;

  constructor(options: SuperviseOptions, members: MemberList, backup: BackupRecovery | undefined) {
    this.logger = options.logger;
    this.signal = options.signal;
    this.#options = options;
    this.#members = members;
    this.#storesDir = storesDirOf(options.config.dataDir);
    this.#killedRepairs = new KilledRepairs(this.#storesDir);
    this.#backup = backup;
    this.#boundConfig = options.config;
  }

  get #config(): Config {
    return { ...this.#boundConfig, initialCluster: this.#members.initialCluster };
  }

  get policy(): Policy {
    return { ...policyOf(this.#config), mayWait: this.#options.mayWait() };
  }

  open({ checksDatabase }: OpenStep) {
    this.#startId = randomU64().toString(16);
    const onLoss = (revision: number) => this.#reportLoss(describeLostWrites(revision));
    return openMember({ ...this.#memberOptions, checksDatabase, onLoss, startId: this.#startId });
  }

  rejoin(request: RejoinRequest) {
    this.#options.onWait?.();
    return rejoinMember(this.#memberOptions, request);
  }

  get #memberOptions(): MemberOptions {
    const config = this.#config;
    const isTargetEmpty = policyOf(config).onEmpty === "ignore" ? undefined : this.#backup?.isTargetEmpty;
    const { isUnlisted } = this.#members;
    const restored = this.#backup?.restored;
    const isBackupLagging = () => this.#backup?.isKnownToLag === true;
    const hasTargetResponded = () => this.#backup?.hasTargetResponded === true;
    const backup = { isTargetEmpty, restored, isBackupLagging, hasTargetResponded };
    return { ...this.#options, ...backup, config, runId: this.#runId, isUnlisted };
  }

  onServing(member: RunningMember, isReady: boolean): void {
    if (isReady) this.reportStale(member, undefined);
    else this.#boundConfig = withBoundPorts(this.#boundConfig, member.clientPorts);
    if (this.#loss !== undefined) member.problems.set({ kind: "data-loss", text: this.#loss });
    if (!isReady) this.#reportPeerWait(member);
    this.#members.follow(member.server);
    this.#options.onServing(member, isReady);
  }

  #reportPeerWait({ server }: RunningMember): void {
    const { onWait } = this.#options;
    if (onWait === undefined) return;

    const { cluster } = server;
    const report = () => {
      const hasOtherVoters = cluster.voters().some(({ id }) => id !== cluster.localId);
      if (hasOtherVoters) onWait();
    };
    // A voter may be known only once the WAL has been replayed.
    server.watchStatus(report);
    report();
  }

  onClosing(member: RunningMember, fatal: Error | undefined): void {
    void this.#members.stop();
    this.#staleReason = undefined;
    this.#lastMembers = member.server.cluster.members();
    // A start that does not complete, for example because of a wrong setting, is not a failure of the member.
    this.#options.onClosing?.(fatal === member.failure() ? fatal : undefined);
  }

  reportStale(member: RunningMember, reason: string | undefined): void {
    if (reason === this.#staleReason) return;
    this.#staleReason = reason;

    const text =
      reason && `elects no leader, because the backup has writes that this member lacks: ${reason}`;
    member.problems.set({ kind: "stale-data", text });
    if (reason === undefined) return;

    const message = "waiting for a peer or an operator, because the backup has writes that this member lacks";
    const fields = { target: this.#config.backupTo, error: reason, "data-dir": dirsOf(this.#config).dataDir };
    const waysOut = waysOutOfStaleCluster(this.#config, member.server.cluster.members());
    this.logger.at("backup").error(message, { ...fields, ...waysOut });
    this.logger.status?.waiting(`${message}; the log has the details`);
  }

  async readHistory() {
    const history = await readHistoryState(this.#storesDir);
    if (this.#backup !== undefined) return { history, backup: "configured" } as const;

    const hadBackup = await exists(join(this.#storesDir, names.backupPosition));
    return { history, backup: hadBackup ? "former" : "none" } as const;
  }

  writeHistory(history: HistoryState): Promise<void> {
    return writeHistoryState(this.#storesDir, history);
  }

  askBackup(data: VoterData, history: HistoryState, signal: AbortSignal) {
    return this.#backup!.askBackup(data, history, signal);
  }

  allowForce(): Promise<void> {
    this.logger
      .at("datadir")
      .warn("applying --force-new-cluster to the restored data, because no peer responds");
    return rm(join(this.#storesDir, names.forced), { force: true });
  }

  forceRefusal(): Error {
    return new Error(
      `--force-new-cluster was ignored, because it may be left over from an earlier recovery, and no other voter has responded for ${forcedAgainWaitMs / 1000} s. ` +
        `If the peers are lost, force again: delete ${join(this.#storesDir, names.forced)} and restart. To wait for them, remove the flag`,
    );
  }

  async surveyWal() {
    const { surveyWalIn } = await loadRebuild();
    return surveyWalIn(dirsOf(this.#config), this.signal);
  }

  async repair(step: RepairStep, surveyWal: SurveyWal) {
    const reason = await this.#reasonToLeaveOut(step);
    if (reason !== undefined) return { kind: "blocked", reason, wasKilled: true } as const;

    const { announce, tryRepair } = await loadRebuild();
    const rebuilder = await this.#rebuilderOf(surveyWal);
    const repair = () => this.#whileRepairing(step, () => tryRepair(step, rebuilder));

    return announce(await whileStarting(this.#config, this.logger, repair), this.#announcer);
  }

  async rebase(step: RebaseStep, surveyWal: SurveyWal) {
    const lacksPeerPort = !step.isSingle && !this.#options.peers;
    if (lacksPeerPort)
      return { kind: "unfit", reason: "it has peers, but no peer port", hasCopied: false } as const;

    const reason = await this.#reasonToLeaveOut(step);
    if (reason !== undefined) return { kind: "blocked", reason, hasCopied: false, wasKilled: true } as const;

    const { announce, tryRebase } = await loadRebuild();
    const { baseSourcesOf } = await import("./base-sources.ts");
    const rebuilder = await this.#rebuilderOf(surveyWal);
    const environment = {
      config: this.#config,
      logger: this.logger,
      signal: this.signal,
      startId: this.#startId,
    };
    const sources = baseSourcesOf(environment, !step.isSingle, step.responseMsMax);
    const rebase = () => this.#whileRepairing(step, () => tryRebase(step, rebuilder, sources));

    // In a cluster, the bootstrap listener serves the probes.
    const result = await (step.isSingle ? whileStarting(this.#config, this.logger, rebase) : rebase());
    return announce(result, this.#announcer);
  }

  async #rebuilderOf(surveyWal: SurveyWal): Promise<Rebuilder> {
    const { withSiteIn } = await loadRebuild();
    const config = this.#config;
    const uploads = this.#backup && (await import("./base-sources.ts")).uploadsOf(config, this.signal);
    const { maxLearners } = config;
    const withSite = withSiteIn(dirsOf(config), this.signal);
    return { withSite, surveyWal, uploads, clock: systemClock, maxLearners };
  }

  async #reasonToLeaveOut({ action }: CopyStep): Promise<string | undefined> {
    const reason = await this.#killedRepairs.obstacle(action);
    if (reason === undefined) return undefined;

    // An application is killed for many reasons, and would only fail instead of halting.
    const isDue = this.clock.monotonicMs() - this.#startedMs >= killedStepDelayMs;
    if (this.policy.ownsProcess && !isDue) return reason;

    this.logger.at("corruption").warn("repeating a repair that did not complete", { reason });
    return undefined;
  }

  async #whileRepairing<Result extends object>({ action }: CopyStep, work: () => Promise<Result>) {
    const tracked = () => this.#killedRepairs.track(action, work, this.signal);
    const result = await whileWorking(this.logger, "repairing the database", tracked);

    const hasFailed = "kind" in result;
    if (!hasFailed) await this.#killedRepairs.clear();
    return result;
  }

  get #announcer(): Announcer {
    return {
      logger: this.logger.at("corruption"),
      onLoss: (text) => this.#reportLoss(text),
      onRepair: (text) => this.#options.onRecovery?.(text),
    };
  }

  #reportLoss(text: string): void {
    this.#loss = text;
    this.#options.onRecovery?.(text);
  }

  restore() {
    return this.#backup!.restore(this.policy.mayWait);
  }

  async restoreOver(step: RestoreOverStep) {
    const backup = this.#backup!;
    const before = backup.restored;
    const reason = await this.#reasonToLeaveOut(step);
    if (reason !== undefined) return { reason, bytes: 0 };

    const result = await this.#killedRepairs.track(step.action, () => backup.restoreOver(step), this.signal);
    if (result === "ended" && !this.signal.aborted) await this.#killedRepairs.clear();
    if (backup.restored !== before)
      this.#reportLoss(
        "may have lost acknowledged writes: it has restored a backup that its WAL did not continue",
      );
    return result;
  }

  checkTarget() {
    return this.#backup!.checkTarget();
  }

  wait(step: WaitStep) {
    this.#options.onWait?.();
    return this.#backup!.wait(step, this.#spaceWait);
  }

  async halt(step: HaltStep): Promise<WaitEnd> {
    this.#options.onWait?.();

    const { error, forMs, needsDatabase, shortage } = step;
    const { signal } = this;
    if (error instanceof DuplicateMemberError) {
      const { waitForOriginal } = await import("./startup/wait-for-original.ts");
      const redirect = this.#options.faults?.redirect;
      await waitForOriginal({ config: this.#config, logger: this.logger, redirect, signal }, error);
      return "timed out";
    }

    const file = fileOf(error);
    const mayStart = async () =>
      !needsDatabase || (file !== undefined && (await exists(file).catch(() => false)));
    const untilStart = async () => {
      const end = await this.#spaceWait.wait(forMs, shortage, signal).catch(() => "timed out" as const);
      while (!signal.aborted && !(await mayStart())) await sleep(this.clock, forMs, signal).catch(() => {});
      return end;
    };

    const { serveHalted } = await import("./ports/halted.ts");
    const config = this.#config;
    const members = this.#lastMembers ?? parseMembers(config.initialCluster);
    const peers = members.filter(({ name }) => name !== config.name);
    return serveHalted(
      { config, logger: this.logger, peers, redirect: this.#options.faults?.redirect },
      { ...step, error: withFsckRemedy(error) },
      untilStart,
    );
  }

  refusal({ data, reason }: WaitStep): Error {
    if (data === "empty" && this.policy.onEmpty === "restore") {
      const problem = `the data directory is empty, and ${this.#config.backupTo} cannot be restored`;
      return new StartError("backup", `${problem}: ${reason}; pass a signal to keep trying`);
    }

    if (data === "empty") {
      const problem = `the data directory is empty, and ${this.#config.backupTo} may have a backup`;
      const remedy = 'Otherwise set recovery to "automatic" or "off", or pass a signal to keep trying';
      return new StartError("backup", `${problem}: ${reason}. ${remedy}`);
    }

    const waysOut = describeWaysOut(waysOutOfStale(this.#config));
    return new StartError(
      "backup",
      `the backup has writes that ${memberDirOf(dirsOf(this.#config).dataDir)} lacks: ${reason}; ${waysOut}`,
    );
  }
}

function fileOf(error: unknown): string | undefined {
  if (error instanceof BackendCorruptError) return error.file;
  return error instanceof Error ? fileOf(error.cause) : undefined;
}

/** Replaces port 0 with the port that was bound, so that clients find the member after a restart. */
function withBoundPorts(config: Config, ports: readonly number[]): Config {
  if (config.listenClientUrls.every(({ port }) => port !== 0)) return config;

  const bind = (url: EtcdUrl, at: number) => {
    const port = ports[at];
    return port === undefined ? url : parseEtcdUrl(url.href.replace(/:0$/, `:${port}`));
  };
  return {
    ...config,
    listenClientUrls: config.listenClientUrls.map(bind),
    advertiseClientUrls: config.advertiseClientUrls.map(bind),
  };
}
