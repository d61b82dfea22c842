/**
 * Keeps the acknowledged writes that a cluster must still serve, and the revision that it must exceed. A
 * fault removes only what it has made unreadable (readable.ts). Every other excuse has a name in
 * exceptions.ts.
 */

import { jumpRevisions } from "../../../src/lib/ids.ts";
import { quorumOf } from "../../../src/lib/quorum.ts";
import { isSameUpload, type SimBackup } from "../world/sim-backup.ts";
import type { SimMember } from "../world/sim-member.ts";
import { type Exception, Exceptions } from "./exceptions.ts";
import {
  type Base,
  basesOf,
  type Copy,
  emptyDatabase,
  isAheadOfWal,
  isIntact,
  type Marks,
  type Reach,
  reachOf,
} from "./readable.ts";
import type { Excuses } from "./state-check.ts";
import { Violation } from "./violation.ts";

type Owner = Base["owner"];

export interface LossOptions {
  readonly members: readonly SimMember[];
  readonly backup: SimBackup | undefined;
  readonly marks: Marks;
  /** Whether each fault hits one disk of a site that has healed. A cluster then loses nothing. */
  readonly hasOneFault: boolean;
}

export class LossCheck implements Excuses {
  /** Changes whenever writes are excused, so that the responses to earlier calls are ignored. */
  epoch = 0;
  /** Changes only if the cluster may continue from a state before one that the client has seen. */
  forks = 0;
  /** The applied index at the last response, as far as it can still be reached. */
  observedIndex = 0;
  /** The entry of the last acknowledged write that can still be read, whether or not it has created a key. */
  acknowledgedIndex = 0;
  /** Whether an acknowledged write has become unreadable since the cluster was last intact. */
  hasLostWrites = false;
  /** Whether the last copy of an entry has been in a corrupt file of the backup since then. */
  hasLostUpload = false;
  /** Whether the data has looked like an old image since then. The bump of a repair hides that. */
  hasLookedStale = false;
  /** Whether a member of a pair has lost the promotion of its peer since then. */
  hasLostPromotion = false;
  /** The writes whose loss a readable entry shows, until a member starts or an operator gives them up. */
  knownLosses: ReadonlySet<string> = new Set();
  readonly lostRows = new Map<string, number>();
  readonly exceptions: Exceptions;
  readonly #members: readonly SimMember[];
  readonly #backup: SimBackup | undefined;
  readonly #marks: Marks;
  /** The revisions of the acknowledged writes that must be served, by key. */
  readonly #required = new Map<string, number>();
  readonly #mayLose: boolean;
  #issued = 0;
  /** Whether a member of a cluster has lost entries without a trace since it was last intact. */
  #hasUnawareMember = false;
  /** Whether the members' own files have ended before the backup since then. A bump hides that. */
  #dependsOnUpload = false;
  /** Whether a quorum with an unaware member may have continued without entries that another one has. */
  #mayLeaveMemberOut = false;

  constructor({ members, backup, marks, hasOneFault }: LossOptions) {
    this.exceptions = new Exceptions(hasOneFault);
    this.#mayLose = !hasOneFault || members.length === 1;
    this.#members = members;
    this.#backup = backup;
    this.#marks = marks;
  }

  get required(): ReadonlySet<string> {
    return new Set(this.#required.keys());
  }

  /** Whether a member of a pair may be leading without its peer's entries. Either history can prevail. */
  get mayHaveSplitBrain(): boolean {
    return this.#members.length === 2 && this.#mayLeaveMemberOut;
  }

  get mayShiftRevisions(): boolean {
    return this.lostRows.size > 0 || this.exceptions.used.has("lost rejection");
  }

  /** Call it for an acknowledged write that takes no revision. */
  require(key: string): void {
    this.#required.set(key, 0);
  }

  /** Call it in the order of the writes. `key` is undefined for a write that has created none. */
  acknowledged(key: string | undefined, revision: number): void {
    if (revision <= this.#issued)
      throw new Violation("unique revisions", `revision ${revision} is issued after ${this.#issued}`);

    this.#issued = revision;
    if (key !== undefined) this.#required.set(key, revision);
  }

  /** @param expected `required` when the read was sent. */
  served(keys: ReadonlySet<string>, expected: ReadonlySet<string>): void {
    const [missing] = expected.difference(keys);
    if (missing !== undefined)
      throw new Violation("durable", `the cluster serves, and has lost write ${missing}`);
  }

  /**
   * Checks that the recovery has dropped nothing so far, injects `fault`, and excuses what that has
   * destroyed.
   */
  async around(fault: () => unknown): Promise<void> {
    const [dropped] = this.required.difference(unionOf(this.#reaches(await this.#copies())));
    if (dropped !== undefined) throw new Violation("durable", `no member can read write ${dropped} any more`);

    await fault();
    await this.#excuseUnreadable(new Set());

    const copies = await this.#copies();
    const looksStale = copies.every((copy) => !isWiped(copy) && this.#lacksLastUpload(copy));
    this.hasLookedStale ||= looksStale && this.exceptions.permits("stale data");
    this.#excuseLostPromotion(copies);
    this.#excuseUnawareQuorum(copies);

    const ignoresBackup = this.#backup !== undefined && this.#members[0]!.recovery === "off";
    if (ignoresBackup) await this.excuseCopies(new Set([this.#backup]), "ignored backup");
  }

  /** A member that takes its only peer for a learner continues with what it can read itself. */
  #excuseLostPromotion(copies: readonly Copy[]): void {
    const unaware = copies.length === 2 ? copies.find(hasLostPromotion) : undefined;
    if (unaware === undefined || !this.exceptions.use("learner")) return;

    this.hasLostPromotion = true;
    this.keepOnly(unionOf(this.#reaches([unaware])));
  }

  /** A member that cannot notice its loss votes as usual, so any quorum may continue with what it has. */
  #excuseUnawareQuorum(copies: readonly Copy[]): void {
    if (copies.length === 1 || !this.#mayLose) return;

    this.#hasUnawareMember ||= copies.some(isUnaware);
    if (!this.#hasUnawareMember) return;

    // With the witness, one member of a pair is a quorum.
    const quorum = copies.length === 2 ? 1 : quorumOf(copies.length);
    const unsuspecting = copies.filter((copy) => !isWiped(copy) && !showsLoss(copy));
    if (unsuspecting.length < quorum) return;

    const bases = this.#bases(copies).filter(isIntact);
    const reaches = unsuspecting.map((copy) => ownReachOf(copy, bases));
    const weakest = reaches.sort((a, b) => a.index - b.index).slice(0, quorum);
    const { index } = weakest.at(-1)!;
    this.#mayLeaveMemberOut ||= copies.some((copy) => ownReachOf(copy, bases).index > index);

    this.#limitObserved(index);

    const kept = unionOf(weakest);
    const losesWrites = index < this.acknowledgedIndex || !this.required.isSubsetOf(kept);
    if (!losesWrites && !this.hasLostWrites) return;

    this.exceptions.use("unseen loss");
    this.keepOnly(kept);
    this.allowRepeats("unseen loss");
  }

  /** Call it when the cluster is intact again. */
  forgetFaults(): void {
    this.hasLostWrites = false;
    this.hasLostUpload = false;
    this.hasLookedStale = false;
    this.hasLostPromotion = false;
    this.#hasUnawareMember = false;
    this.#dependsOnUpload = false;
    this.#mayLeaveMemberOut = false;
  }

  /** Excuses the writes that depend on the bases of `owners`. */
  async excuseCopies(owners: ReadonlySet<Owner>, exception: Exception): Promise<void> {
    if (!this.exceptions.permits(exception)) return;

    const before = this.#required.size;
    await this.#excuseUnreadable(owners);
    if (this.#required.size < before) this.exceptions.use(exception);
  }

  /** Excuses the corrupt and stale rows that no complete copy can replace, before an operator's repair. */
  async excuseRows(): Promise<void> {
    if (!this.#mayLose) return;

    const copies = await this.#copies();
    const reaches = this.#reaches(copies);
    const reached = Math.max(...reaches.map(({ index }) => index), ...copies.map(({ endIndex }) => endIndex));

    // Entries without a new key are writes too, and no database is pieced together from two.
    const hasIntactCopy = reaches.some(({ base, index }) => isIntact(base) && index === reached);
    const endsBeforeRows = copies.some((copy) => hasLaterRows(copy, this.#bases(copies).filter(isIntact)));
    const isReplaceable = hasIntactCopy && this.#isComplete(copies);
    if (isReplaceable && !(endsBeforeRows && this.exceptions.use("no base"))) return;

    const corrupt = copies.flatMap(({ databases }) =>
      databases.flatMap(({ corruptKeys }) => [...corruptKeys]),
    );
    const stale = this.#members.flatMap(({ images }) =>
      images.stores.flatMap(({ staleKey }) => staleKey ?? []),
    );
    for (const key of [...corrupt, ...stale]) this.lostRows.set(key, this.epoch);
    this.keepOnly(this.required.difference(new Set([...corrupt, ...stale])));
  }

  /** Excuses the writes that have not created one of `keys`. */
  keepOnly(keys: ReadonlySet<string>): void {
    this.#keepMarkers(keys);
    if (this.#mayLose) this.forks++;
  }

  #keepMarkers(keys: ReadonlySet<string>): void {
    if (!this.#mayLose) return;

    for (const key of this.required.difference(keys)) {
      this.#required.delete(key);
      this.hasLostWrites = true;
      this.forks++;
    }
    this.epoch++;
  }

  /** Excuses the changes after entry `index`. */
  #limitObserved(index: number): void {
    if (!this.#mayLose || index >= this.observedIndex) return;

    this.observedIndex = index;
    this.forks++;
  }

  /** Lets the revisions after the last write that must be served repeat. */
  allowRepeats(exception: Exception): void {
    if (!this.#mayLose) return;

    const issued = Math.max(0, ...this.#required.values());
    if (issued < this.#issued && this.exceptions.use(exception)) this.#issued = issued;
    this.epoch++;
    this.forks++;
  }

  get issued(): number {
    return this.#issued;
  }

  async #excuseUnreadable(unreachable: ReadonlySet<Owner>): Promise<void> {
    const copies = await this.#copies();
    const reaches = this.#reaches(copies, unreachable);
    const readable = unionOf(reaches);

    const bridged = unionOf(this.#reaches(copies, unreachable, true));
    if (!this.required.intersection(bridged).isSubsetOf(readable)) this.exceptions.use("entries after a gap");
    const losesToOutage = unreachable.size > 0 && !this.required.isSubsetOf(readable);
    const lost = this.knownLosses.union(this.required.difference(readable));
    this.#keepMarkers(readable);

    const reached = Math.max(...reaches.map(({ index }) => index));
    this.hasLostWrites ||= this.#mayLose && reached < this.acknowledgedIndex;
    this.acknowledgedIndex = Math.min(this.acknowledgedIndex, reached);
    this.#limitObserved(reached);

    this.knownLosses = hasEntryAfter(reached, copies) ? lost : new Set();
    const hasLoss = losesToOutage || copies.some((copy) => isWiped(copy) || hasHadMore(copy, reached));
    if (hasLoss && !this.#isLossSeen(copies, reached)) this.allowRepeats("unseen loss");

    this.#noteLostUpload(reaches, reached);

    const mayFailToBump = copies.length > 1 && copies.some(hasCorruptRow);
    if (this.hasLostWrites && mayFailToBump) this.allowRepeats("corrupt rows");
  }

  /** Whether the members have reason to bump before they continue from entry `reached`. */
  #isLossSeen(copies: readonly Copy[], reached: number): boolean {
    const isRestored = copies.every(isWiped) && basesOf(this.#backup).length > 0;
    const isShown = hasEntryAfter(reached, copies) && !mayHideLossAfter(reached, copies);
    return isRestored || isShown || (copies.length === 1 && showsLoss(copies[0]!));
  }

  #noteLostUpload(reaches: readonly Reach[], reached: number): void {
    const latestPoint = this.#backup?.points.at(-1);
    if (latestPoint === undefined) return;

    const uploadedIndex = latestPoint.position.appliedIndex;
    const ofMembers = reaches.filter(({ base }) => base.owner !== this.#backup);
    this.#dependsOnUpload ||= ofMembers.every(({ index }) => index < uploadedIndex);

    const isBumped = reached > uploadedIndex + jumpRevisions / 2;
    const lacksUpload = uploadedIndex > reached || (isBumped && this.#dependsOnUpload);
    this.hasLostUpload ||= latestPoint.isCorrupt && lacksUpload;
  }

  /**
   * Returns why the cluster may need an operator although its settings allow an automatic recovery.
   * @param hasSpentAttempt Whether a fault has hit the attempt of a member that is still corrupt.
   */
  async excuseOperator(hasSpentAttempt: boolean): Promise<Exception | "lost writes" | undefined> {
    const copies = await this.#copies();
    if (this.#mustDropTail(copies)) return undefined;
    if (this.hasLostWrites || !this.#isComplete(copies)) return "lost writes";

    const exception = hasSpentAttempt ? "spent attempt" : this.#exceptionFor(copies);
    if (exception === undefined || !this.exceptions.use(exception)) return undefined;

    this.hasLookedStale ||= exception === "stale data";
    return exception;
  }

  /** Whether a single member may give up the entries after the corrupt tail of its WAL by itself. */
  async mayDropTail(): Promise<boolean> {
    return hasOnlyCorruptTail(await this.#copies());
  }

  /** It may still wait for a backup that should have the lost entries, and cannot supply them. */
  #mustDropTail(copies: readonly Copy[]): boolean {
    const backup = this.#backup;
    const hasCorruptFile = backup?.points.some(({ isCorrupt }) => isCorrupt) === true;

    // Beside an empty database, only the WAL has the cluster's ID, and only entry 1 has the membership.
    const { hasIdentity, log, databases } = copies[0]!;
    const hasBootstrap = hasIdentity && log.get(1)?.isReadable === true;
    const knowsCluster = hasBootstrap || databases.some(({ index }) => index > 0);
    return (
      hasOnlyCorruptTail(copies) && knowsCluster && !hasCorruptFile && !this.#looksLikeOldImage(copies[0]!)
    );
  }

  #exceptionFor(copies: readonly Copy[]): Exception | undefined {
    const hasLostId = (copy: Copy) => isWiped(copy) || (copies.length > 1 && !copy.hasIdentity);
    if (copies.some(hasLostId) && !this.#isAuto) return "lost ID";

    // Nothing shows whose history a database is, before its first write.
    const hasHistory = ({ index, keys }: Base) => index === 0 || keys.size > 0;
    const bases = this.#bases(copies).filter(isIntact).filter(hasHistory);
    return copies.length === 1
      ? this.#exceptionForSingle(copies[0]!, bases)
      : this.#exceptionForCluster(copies, bases);
  }

  get #isAuto(): boolean {
    return this.#members[0]!.initialClusterState === "auto";
  }

  #exceptionForCluster(copies: readonly Copy[], bases: readonly Base[]): Exception | undefined {
    if (this.#mayLeaveMemberOut) return "unseen loss";

    const voters = copies.filter(({ member }) => this.#isVoter(member));
    const hasQuorum = voters.filter(isUnharmed).length >= quorumOf(voters.length);
    if (hasQuorum) return undefined;
    if (copies.some(isWiped)) return "lost disk";
    if (voters.length < copies.length) return "learner";
    if (copies.every((copy) => this.#looksLikeOldImage(copy))) return "stale data";
    if (this.hasLostUpload) return "corrupt backup";

    if (voters.some((copy) => blocksCatchUp(copy, voters) || isNeededInPair(copy, voters)))
      return "corrupt rows";

    const harmed = copies.filter(needsBase);
    if (harmed.some((copy) => lacksBase(copy, this.#provenFor(copy, bases)))) return "no base";
    if (!this.#isAuto && harmed.some((copy) => lacksWholeWal(copy, bases))) return "possible loss";

    const hasGap = (copy: Copy) => bases.every((base) => reachOf(base, copy).index < copy.endIndex);
    const backup = this.#backup;
    const isBackupInDoubt = backup?.isEmpty || backup?.points.some(({ isCorrupt }) => isCorrupt);
    return isBackupInDoubt && harmed.some(hasGap) ? "corrupt backup" : undefined;
  }

  #exceptionForSingle(copy: Copy, intact: readonly Base[]): Exception | undefined {
    const bases = this.#provenFor(copy, intact);
    if (this.hasLostUpload) return "corrupt backup";
    if (!isWiped(copy) && this.#looksLikeOldImage(copy)) return "stale data";

    const mayLose = copy.member.recovery === "automatic" || isWiped(copy);
    if (!lacksBase(copy, bases)) {
      if (!lacksWholeWal(copy, bases)) return undefined;
      if (!mayLose) return "possible loss";
      if (hasLaterRows(copy, bases)) return "no base";
      return this.#backup?.isEmpty ? "corrupt backup" : undefined;
    }

    // The lost entry may be the first one after a base, which the WAL then does not continue at all.
    const endsAtLostEntry = ({ index }: Base) => copy.log.get(index + 1)?.isReadable === false;
    if (!mayLose && bases.some(endsAtLostEntry)) return "possible loss";

    return this.#exceptionForRestore(copy, mayLose);
  }

  #exceptionForRestore(copy: Copy, mayLose: boolean): Exception | undefined {
    // The rows beside a stale page may have later writes, which only an operator gives up for a restore.
    const latestPoint = this.#backup?.points.at(-1);
    if (latestPoint === undefined || !mayLose || hasStalePage(copy)) return "no base";
    if (latestPoint.isCorrupt) return "corrupt backup";

    const hasRecord = isWiped(copy) || copy.member.backupPosition?.history === this.#backup!.position.history;
    return hasRecord ? undefined : "unproven history";
  }

  /** Whether the WAL, the database and the member's record of its uploads all end before the backup. */
  #looksLikeOldImage(copy: Copy): boolean {
    return this.#lacksLastUpload(copy) && endsBefore(copy, this.#backup!.position.index);
  }

  /** Whether none of them has the backup's last entry. After a repair, that looks like an old image too. */
  #lacksLastUpload({ member, databases, log }: Copy): boolean {
    const end = this.#backup?.position;
    if (end === undefined || end.index === 0 || isSameUpload(end, member.backupPosition)) return false;

    const isInDatabase = databases.some(({ index, isTorn }) => !isTorn && index >= end.index);
    return !isInDatabase && log.get(end.index)?.isReadable !== true;
  }

  /** A member that rejoins is removed first, and is then a learner. */
  #isVoter({ peerUrl }: SimMember): boolean {
    const views = this.#members.flatMap(({ server }) => (server ? [server.cluster.voters()] : []));
    return views.every((voters) => voters.some(({ peerUrls }) => peerUrls.includes(peerUrl)));
  }

  /** Returns one of `knownLosses` that the member's own files lack. */
  async knownLossOf(member: SimMember): Promise<string | undefined> {
    const { knownLosses } = this;
    const { history = new Set() } = await this.#marks.copyOf(member);
    const [lost] = knownLosses.difference(history);
    return lost;
  }

  /** Call it after an operator's repair. A later step of the member cannot give up the same writes again. */
  async acceptLossesOf(member: SimMember): Promise<void> {
    const { history = new Set<string>() } = await this.#marks.copyOf(member);
    this.knownLosses = this.knownLosses.intersection(history);
  }

  /** Whether there is a complete copy, and an intact base that the member's WAL continues. */
  async hasBaseFor(member: SimMember): Promise<boolean> {
    const copies = await this.#copies();
    const own = copies.find((copy) => copy.member === member)!;
    return this.#isComplete(copies) && !lacksBase(own, this.#bases(copies).filter(isIntact));
  }

  /** Whether one intact base and one log have every write that must be served. */
  #isComplete(copies: readonly Copy[]): boolean {
    const { required, acknowledgedIndex } = this;
    const hasEveryWrite = ({ index, keys }: Reach) => index >= acknowledgedIndex && required.isSubsetOf(keys);
    return this.#reaches(copies).some((reach) => isIntact(reach.base) && hasEveryWrite(reach));
  }

  async #copies(): Promise<Copy[]> {
    const copies = await Promise.all(this.#members.map((member) => this.#marks.copyOf(member)));
    return copies.map((copy) => {
      if (copies.length === 1 || copy.hasIdentity || copy.endIndex === 0) return copy;
      if (!this.exceptions.use("lost identity")) return copy;

      return { ...copy, databases: [], log: new Map(), endIndex: 0 };
    });
  }

  #bases(copies: readonly Copy[]): Base[] {
    const databases = copies.flatMap((copy) => copy.databases).filter(({ isTorn }) => !isTorn);

    // Only a single member bumps by itself.
    const replayed = copies.length === 1 ? copies.flatMap((copy) => copy.replayed ?? []) : [];
    return [emptyDatabase, ...replayed, ...databases, ...basesOf(this.#backup)];
  }

  #provenFor(copy: Copy, bases: readonly Base[]): Base[] {
    return bases.filter((base) => !this.#isUnproven(base, copy));
  }

  #isUnproven({ owner, index }: Base, { member, log, endIndex }: Copy): boolean {
    let compared = index;
    while (log.get(compared)?.isReadable && log.get(compared)!.isEmpty) compared--;

    const isAdjacent = log.has(index + 1) || index === endIndex;
    const sharesNoEntry = isAdjacent && log.get(compared)?.isReadable !== true;
    const isAdjacentPoint = owner !== undefined && owner === this.#backup && sharesNoEntry;
    const isUnproven = isAdjacentPoint && (member.backupPosition?.index ?? 0) < index;
    if (isUnproven && member.hasUnusableData) this.exceptions.use("unproven history");
    return isUnproven && this.exceptions.permits("unproven history");
  }

  /** Every base by itself, and with every log that may continue it. */
  #reaches(
    copies: readonly Copy[],
    unreachable: ReadonlySet<Owner> = new Set(),
    bridgesAll = false,
  ): Reach[] {
    const bases = this.#bases(copies);
    const mayContinue = (base: Base, copy: Copy) => {
      const { member, databases } = copy;
      if (base.owner === member) return true;
      if (!isIntact(base) || unreachable.has(base.owner)) return false;
      if (this.#isUnproven(base, copy)) return false;

      const startsByItself = copies.length > 1 && databases.some(({ isTorn }) => !isTorn);
      return bridgesAll || !startsByItself;
    };

    // A member that is down has its database again when it returns. A cluster never returns to the backup.
    const isCounted = ({ owner }: Base) => owner !== this.#backup || !unreachable.has(owner);
    return bases.flatMap((base) => [
      ...(isCounted(base) ? [reachOf(base, undefined)] : []),
      ...copies.filter((copy) => mayContinue(base, copy)).map((copy) => reachOf(base, copy)),
    ]);
  }
}

const unionOf = (reaches: readonly Reach[]): Set<string> => new Set(reaches.flatMap(({ keys }) => [...keys]));

/**
 * Whether a single member has an intact database, which its WAL continues up to an unreadable frame, and no
 * readable entry after that frame changes who has access.
 */
function hasOnlyCorruptTail(copies: readonly Copy[]): boolean {
  const [copy, peer] = copies;
  const { databases, log, endsWithMark, endIndex } = copy!;
  const [database, second] = databases;
  if (peer !== undefined || second !== undefined || database === undefined || !isIntact(database))
    return false;

  const { index } = reachOf(database, copy);
  const isStoppedByMark = index < endIndex ? log.has(index + 1) : endsWithMark;
  const dropped = [...log.values()].filter((entry) => entry.index > index && entry.isReadable);
  return isStoppedByMark && !dropped.some(({ changesAccess }) => changesAccess);
}

const hasEntryAfter = (reached: number, copies: readonly Copy[]): boolean =>
  copies.some(({ log }) => [...log.values()].some(({ index, isReadable }) => isReadable && index > reached));

const hasHadMore = ({ endIndex, databases }: Copy, reached: number): boolean =>
  endIndex > reached || databases.some(({ index }) => index > reached);

/**
 * Whether the members of a cluster may keep every readable entry after `reached`, and lose later ones. The
 * repaired database of one can be the base of another.
 */
function mayHideLossAfter(reached: number, copies: readonly Copy[]): boolean {
  let index = reached;
  while (copies.some(({ log }) => log.get(index + 1)?.isReadable)) index++;

  const keepsReadable = copies.every(({ readableIndex }) => readableIndex <= index);
  return copies.length > 1 && keepsReadable && copies.some(({ endIndex }) => endIndex > index);
}

/** Whether the member has lost entries, and neither its WAL nor its database shows that. */
function isUnaware(copy: Copy): boolean {
  const isShown = isAheadOfWal(copy) || copy.databases.some(({ isTorn }) => isTorn);
  return copy.looksShorter && !isShown;
}

/** Whether the member has lost the end of its WAL, and either sees that or has no database to rule it out. */
const showsLoss = (copy: Copy): boolean => !isWiped(copy) && copy.endsWithMark && !isUnaware(copy);

/** What a member has without the entries of its peers. Without a database, it takes one of `bases`. */
function ownReachOf(copy: Copy, bases: readonly Base[]): Reach {
  const own = copy.databases.filter(({ isTorn }) => !isTorn);
  const continued = bases.filter((base) => reachOf(base, copy).index > base.index);
  const reaches = [emptyDatabase, ...(own.length > 0 ? own : continued)].map((base) => reachOf(base, copy));
  return reaches.reduce((a, b) => (b.index > a.index ? b : a));
}

const hasCorruptRow = ({ databases }: Copy): boolean =>
  databases.some(({ corruptKeys }) => corruptKeys.size > 0);

const hasStalePage = ({ member }: Copy): boolean =>
  member.images.stores.some(({ staleKey }) => staleKey !== undefined);

/** Whether the rows beside a stale page have entries that no base and no WAL has. */
function hasLaterRows(copy: Copy, bases: readonly Base[]): boolean {
  const reached = Math.max(...bases.map((base) => reachOf(base, copy).index));
  return hasStalePage(copy) && copy.databases.some(({ index }) => index > reached);
}

function hasLostPromotion({ log, databases }: Copy): boolean {
  const isApplied = (index: number) => databases.some((base) => !base.isTorn && base.index >= index);
  const unreadable = [...log.values()].filter(({ isReadable }) => !isReadable);
  return unreadable.some(({ index, isPromotion }) => isPromotion && !isApplied(index));
}

/**
 * Whether a peer may need a snapshot that only databases with corrupt rows could supply. No member with such
 * a row can then leave without the quorum.
 */
function blocksCatchUp(copy: Copy, voters: readonly Copy[]): boolean {
  const lags = ({ endIndex }: Copy) => copy.databases.some(({ index }) => endIndex < index);
  const isUnableToSend = (other: Copy) => lags(other) || hasCorruptRow(other);
  return hasCorruptRow(copy) && voters.some(lags) && voters.every(isUnableToSend);
}

/** Without a witness, the peer of a member with a corrupt row has no quorum. */
function isNeededInPair(copy: Copy, voters: readonly Copy[]): boolean {
  const { server } = copy.member;
  const lacksWitness = server !== undefined && server.cluster.witnessId === undefined;
  return voters.length === 2 && lacksWitness && hasCorruptRow(copy);
}

const isContinued = (base: Base, copy: Copy): boolean =>
  base.index >= copy.endIndex || reachOf(base, copy).index > base.index;

const isWiped = ({ endIndex }: Copy): boolean => endIndex === 0;

const needsBase = ({ databases, log }: Copy): boolean =>
  !databases.some(isIntact) || [...log.values()].some(({ isReadable }) => !isReadable);

const lacksBase = (copy: Copy, bases: readonly Base[]): boolean =>
  isWiped(copy) || !bases.some((base) => isContinued(base, copy));

const lacksWholeWal = (copy: Copy, bases: readonly Base[]): boolean =>
  !bases.some((base) => hasWholeWal(base, copy));

/** Whether the WAL has no readable entry at or after `index`. */
const endsBefore = ({ log }: Copy, index: number): boolean =>
  index > 0 && [...log.values()].every((entry) => !entry.isReadable || entry.index < index);

/** Whether `base` and the entries after it leave no room for a lost one. */
function hasWholeWal(base: Base, copy: Copy): boolean {
  const { endIndex, databases, endsWithMark, hasIdentity } = copy;
  const passesDatabase = databases.every(({ index }) => index < base.index);
  const passesWal = base.index >= endIndex && endsBefore(copy, base.index);

  // A WAL without a readable frame may have ended anywhere.
  const hasReadableFrame = hasIdentity || [...copy.log.values()].some(({ isReadable }) => isReadable);
  const passesOwnFiles = hasReadableFrame && passesWal && passesDatabase;

  // After a crash within a repair, the bumped database is beyond the WAL, as if that had lost its end.
  const isEndShown = hasIdentity && !endsWithMark && databases.every(({ index }) => index <= endIndex);
  const startsAtGap = copy.log.get(base.index + 1)?.followsGap === true;
  const isContinuedToEnd = !startsAtGap && reachOf(base, copy).index >= endIndex;
  return passesOwnFiles || (isEndShown && isContinuedToEnd);
}

/** Whether a member has no mark, and is not recovering from one. */
const isUnharmed = ({ member, databases, log, endIndex }: Copy): boolean =>
  endIndex > 0 &&
  databases.every(isIntact) &&
  [...log.values()].every(({ isReadable }) => isReadable) &&
  member.node?.isRecovering !== true;
