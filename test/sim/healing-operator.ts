/** The operator of `HealingSimulation`, who does what the members' logs advise. */

import { isNewer } from "../../src/codec/raftpb/entry.ts";
import { newGeneration } from "../../src/datadir/history-state.ts";
import { jumpRevisions } from "../../src/lib/ids.ts";
import type { LogFields } from "../../src/lib/logger.ts";
import type { Prng } from "../../src/lib/testing/prng.ts";
import {
  type OperatorOptions as RepairOptions,
  repairForOperator,
} from "../../src/recovery/rebuild/for-operator.ts";
import { type RepairSite, singleSources } from "../../src/recovery/rebuild/rebuild-member.ts";
import type { LossCheck } from "./check/loss-check.ts";
import { basesOf, isUnloadable } from "./check/readable.ts";
import { ownWrites, type SimBackup } from "./world/sim-backup.ts";
import type { SimCluster } from "./world/sim-cluster.ts";
import type { SimMember } from "./world/sim-member.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";
import { uploadsOf } from "./world/sim-repair.ts";

export interface OperatorOptions {
  readonly cluster: SimCluster;
  readonly backup: SimBackup | undefined;
  readonly check: LossCheck;
  readonly random: Prng;
  readonly log: (text: string) => void;
}

/** The advice of a member that waits for a leader, with the member to force in the end. */
const advice = /start (m\d), which has the latest data|and force (m\d) with --force-new-cluster/;

export class HealingOperator {
  /** Set from a rollback until the member and its backup agree again. */
  hasSeenRollback = false;
  /** The member that does not rejoin, because its WAL has writes that the cluster has continued without. */
  withLaterWrites: SimMember | undefined;
  readonly #options: OperatorOptions;
  /** The members whose next process first runs `etclite utl repair`. */
  readonly #toRepair = new Set<SimMember>();
  /** The members on which that has failed since the cluster last served. */
  readonly #unrepaired = new Set<SimMember>();
  /** Those of them that the repair has advised to force, if no member has better data. */
  readonly #forcible = new Set<SimMember>();
  /** The members that have been forced, and have not started since. */
  readonly #unforcible = new Set<SimMember>();
  /** The members that have logged their removal. Their data needs no repair, and serves only if forced. */
  readonly #removed = new Set<SimMember>();
  /** Whether a member has advised to force one of those. */
  #mayForceRemoved = false;
  /** The latest advice: the member to force, and whether a repair comes first. */
  #advised: { readonly name: string; readonly repairsFirst: boolean } | undefined;

  constructor(options: OperatorOptions) {
    this.#options = options;
  }

  /** Advice holds only until another member runs. */
  read(member: SimMember, message: string, fields: LogFields | undefined): void {
    if (message === "restarting local member") this.#advised = undefined;

    if (message.endsWith("starting local member")) {
      this.#removed.delete(member);
      this.#unforcible.delete(member);
    }
    if (String(fields?.["error"]).startsWith("the cluster has removed member")) this.#removed.add(member);

    const why = String(fields?.["why"]);
    if (why.includes("that the cluster has removed it")) this.#mayForceRemoved = true;

    if (why.includes("this member's WAL has later writes")) this.withLaterWrites = member;

    const [, latest, lastResort] = advice.exec(why) ?? [];
    const name = latest ?? lastResort;
    if (name !== undefined) this.#advised = { name, repairsFirst: latest === undefined };
  }

  /** Call it when the cluster serves, or a fault has changed it. */
  forget(): void {
    this.#unrepaired.clear();
    this.#forcible.clear();
    this.#removed.clear();
    this.withLaterWrites = undefined;
    this.#advised = undefined;
  }

  /** Makes the process run the repair before its start, if the operator wants one. */
  attach(host: SimRecoveryHost, member: SimMember): void {
    const { open } = host;
    host.open = async (step) => {
      if (this.#toRepair.delete(member)) await this.#repair(host, member);
      return open(step);
    };
  }

  async #repair(host: SimRecoveryHost, member: SimMember): Promise<void> {
    const { backup, check, log } = this.#options;
    const options: RepairOptions = {
      withSite: (work) => host.withSite((site) => work(this.#excusingRows(site))),
      surveyWal: () => host.surveyWal(),
      clock: host.clock,
      sourcesOf: async (hasPeers) => host.sourcesOf(hasPeers),
      uploads: uploadsOf(member),
      onWarning() {},
    };
    const mayRetry = ({ message }: Error) => backup?.isEmpty === false && message.includes("unreachable");

    // The error advises a repair without the backup if that is empty, or has a corrupt file.
    const withoutBackup = (error: Error) => {
      if (mayRetry(error) || !error.message.includes("repair without the backup")) throw error;

      const sourcesOf: RepairOptions["sourcesOf"] = async () => (_wal, use) => use(singleSources([]));
      return repairForOperator({ ...options, sourcesOf, uploads: undefined });
    };

    await repairForOperator(options)
      .catch(withoutBackup)
      .then(() => check.acceptLossesOf(member))
      .catch((error: Error) => {
        log(`the repair of ${member.name} has failed: ${error.message}`);
        if (!mayRetry(error)) this.#unrepaired.add(member);
        if (error.message.includes("start this one with --force-new-cluster")) this.#forcible.add(member);
      });
  }

  /** A fault may destroy the last intact copy of a row while the repair runs. */
  #excusingRows(site: RepairSite): RepairSite {
    const install: RepairSite["install"] = async (change) => {
      await this.#options.check.excuseRows();
      return site.install(change);
    };
    return { ...site, install };
  }

  /** Takes the next step. The backup must be reachable. */
  async act(): Promise<void> {
    const { cluster, check } = this.#options;
    const withoutId = cluster.members.find(({ staysDown }) => staysDown);
    if (withoutId !== undefined) return this.#restartAll(`replaces ${withoutId.name}`);

    const waitsWithWal = (member: SimMember) => !member.isUp && member.disk.paths().some(isSegment);
    const needsRepair = (member: SimMember) => {
      if (isStale(member)) return false;
      return member.hasUnusableData || (waitsWithWal(member) && !this.#removed.has(member));
    };
    const corrupt = cluster.members.filter((member) => needsRepair(member) && !this.#unrepaired.has(member));
    // A member with intact files may only be waiting for one without.
    corrupt.sort((a, b) => Number(b.hasUnusableData) - Number(a.hasUnusableData));

    const blocksAdvice = ({ isHalted, name }: SimMember) => isHalted || name === this.#advised?.name;
    const repairsFirst = this.#advised?.repairsFirst !== false || corrupt.some(blocksAdvice);
    if (corrupt.length > 0 && repairsFirst) {
      await check.excuseRows();
      this.#toRepair.add(corrupt[0]!);
      return this.#restart(corrupt[0]!, "repairs");
    }

    const running = cluster.members.filter(({ isUp }) => isUp);
    const stale = cluster.members.find(isStale);
    if (running.length > 0) return this.#forceBest(running);
    if (stale !== undefined) return this.#chooseHistory(stale);

    const removed = [...this.#removed].filter((member) => this.#mayForceRemoved && !member.hasUnusableData);
    const [best] = [...removed, ...[...this.#forcible].filter(isLoadable)]
      .filter((member) => waitsWithWal(member) && !this.#unforcible.has(member))
      .sort((a, b) => revisionOf(b) - revisionOf(a));
    if (best !== undefined) return this.#force(best, revisionOf(best));
    return this.#restore();
  }

  /** Lets the member join without its later writes. */
  moveDataAside(member: SimMember): void {
    this.#restart(member, "moves aside the data of");
    member.loseDisk();
    this.withLaterWrites = undefined;
  }

  /** For a sole voter. After a rollback, either choice gives up writes. */
  async #chooseHistory(member: SimMember): Promise<void> {
    const { cluster, check, backup, random } = this.#options;
    const point = basesOf(backup).at(-1);

    // What a member of a cluster has gained since its comparison may have come from a base.
    const hasWritten = cluster.members.length === 1 && member.staleReason!.endsWith(ownWrites);
    const hasOwnWrites = hasWritten || member.history.since!.index > (point?.index ?? 0);
    const keepsData = this.hasSeenRollback ? random.chance(0.5) : hasOwnWrites;

    if (this.hasSeenRollback) check.exceptions.use("stale data");
    if (this.hasSeenRollback && !keepsData) check.keepOnly(point?.keys ?? new Set());
    if (!keepsData) return this.#restore();
    if (this.hasSeenRollback) await check.excuseCopies(new Set([backup]), "stale data");

    member.crash("kill");
    member.history = newGeneration(`kept at ${cluster.events.nowMs}`, backup!.revision);
    this.#restart(member, "keeps the data of");
  }

  /** Without advice, that of a recovering member applies: force the one with the most data. */
  #forceBest(running: readonly SimMember[]): void {
    const endOf = ({ node }: SimMember) => ({ index: node!.lastIndex, term: node!.lastTerm });
    const longest = running.reduce((a, b) => (isNewer(endOf(b), endOf(a)) ? b : a));
    const chosen = running.find(({ name }) => name === this.#advised?.name) ?? longest;
    this.#force(chosen, chosen.server!.store.revision);
  }

  #force(chosen: SimMember, revision: number): void {
    const { cluster, check } = this.#options;
    if (check.issued > revision + jumpRevisions / 2) check.allowRepeats("earlier history");

    for (const member of cluster.members) member.crash("kill");
    for (const member of cluster.members) if (member !== chosen) member.loseDisk();
    chosen.forcesNewCluster = true;
    this.#unforcible.add(chosen);
    this.#restartAll(`forces ${chosen.name}`);
  }

  async #restore(): Promise<void> {
    const { cluster, check, backup } = this.#options;
    for (const member of cluster.members) {
      member.crash("kill");
      member.loseDisk();
    }

    if (basesOf(backup).length > 0) await backup!.restoreInto(cluster.members[0]!);
    else check.allowRepeats("earlier history");
    this.#restartAll("restores the backup, if there is one");
  }

  #restart(member: SimMember, action: string): void {
    this.#options.log(`the operator ${action} ${member.name}`);
    member.crash("kill");
    this.#options.cluster.events.after(100, () => member.start());
  }

  /** `auto` stands for the commands that admit the members without data. */
  #restartAll(action: string): void {
    const { cluster, log } = this.#options;
    if (cluster.members.length > 1) for (const member of cluster.members) useAuto(member);

    log(`the operator ${action}`);
    this.forget();
    cluster.events.after(100, () => cluster.startAll());
  }
}

function useAuto(member: SimMember): void {
  if (member.initialClusterState === "auto") return;

  member.crash("kill");
  member.initialClusterState = "auto";
  member.staysDown = false;
}

const isStale = ({ staleReason, history, isUp }: SimMember): boolean =>
  !isUp && staleReason !== undefined && history.kind === "behind";

const isLoadable = (member: SimMember): boolean =>
  !member.images.stores.some((image) => isUnloadable(member, image));

export const isSegment = (path: string): boolean => path.endsWith(".wal");

/** The revision in the database of a member that is not up. */
function revisionOf({ images }: SimMember): number {
  const steps = images.stores.flatMap(({ written }) => written);
  return steps.findLast((step) => "memtable" in step)?.memtable.revision ?? 0;
}
