/** The files of a simulated member, for the product's repair. Only the salvage of corrupt rows is a model. */

import { afterBump } from "../../../src/datadir/history-state.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { noBytes, sameBytes } from "../../../src/lib/bytes.ts";
import type { Disk } from "../../../src/lib/disk.ts";
import type { Revision } from "../../../src/lib/ids.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import type { DiskFault } from "../../../src/lib/testing/fault-disk.ts";
import type { Policy } from "../../../src/recovery/facts.ts";
import type { Uploads } from "../../../src/recovery/rebuild/perform.ts";
import type { RepairSite } from "../../../src/recovery/rebuild/rebuild-member.ts";
import type { OldDatabase } from "../../../src/recovery/rebuild/rebuild-store.ts";
import { surveyWal, type WalSurvey } from "../../../src/recovery/rebuild/survey-wal.ts";
import { walExtentOf } from "../../../src/recovery/rebuild/wal-extent.ts";
import type { RevisionBump } from "../../../src/replication/raft/revision-bump.ts";
import type { RepairEnvironment } from "../../../src/server/corruption/prospects.ts";
import { BackendCorruptError } from "../../../src/storage/backend/errors.ts";
import { openWal } from "../../../src/storage/wal/open.ts";
import { replaceWal, type WalFiles } from "../../../src/storage/wal/salvage.ts";
import {
  checkImage,
  emptyImage,
  imageAfterKill,
  openDurableStore,
  requireIntactMeta,
  type StoreImage,
} from "./durable-store.ts";
import type { SimMember } from "./sim-member.ts";

export const walDir = "log";
export const segmentBytes = 32 * 1024;
export const maxLearners = 2;
/** The time of each write, within which the process may crash. */
const writeMs = 2;
const everything = Number.MAX_SAFE_INTEGER;

const walFilesOf = ({ disk, clock }: SimMember): WalFiles => ({ disk, dir: walDir, clock: clock! });

/** As in member/base-sources.ts. */
export function uploadsOf(member: SimMember): Uploads | undefined {
  const { backup } = member;
  if (backup === undefined) return undefined;

  const endIndex = async () => {
    if (!backup.isReachable) throw new Error("the target is unreachable");
    return backup.position.index;
  };
  return { recordedIndex: async () => member.backupPosition?.index ?? 0, endIndex };
}

/** The obstacle of each member that a scenario has declared to be killed during its repairs. */
export const killedRepairs = new WeakMap<SimMember, string>();

/** As in member/repair-environment.ts. */
export function repairEnvironmentOf(
  member: SimMember,
  disk: Disk,
  { mayRepair, mayLose }: Policy,
): RepairEnvironment | undefined {
  if (!mayRepair) return undefined;

  return {
    walExtent: () => walExtentOf({ ...walFilesOf(member), disk }),
    mayLose,
    runId: String(member.process),
    killedRepairs: async () => killedRepairs.get(member),
    requireSpace: async () => {},
    backupEnd: uploadsOf(member)?.endIndex,
  };
}

/** The member's process must be running, with its data closed. */
export async function surveySimWal(member: SimMember): Promise<WalSurvey | undefined> {
  const { disk } = member;
  await disk.makeDir(walDir);

  // A step may survey the WAL within `withSimSite`.
  const { hook } = disk;
  disk.hook = async ({ kind }) => (kind === "read" ? readFaultOf(member) : undefined);
  return surveyWal(walFilesOf(member)).finally(() => {
    disk.hook = hook;
  });
}

/** Like `surveySimWal`, it needs a running process. */
export async function withSimSite<T>(
  member: SimMember,
  newGenerationId: () => string,
  work: (site: RepairSite) => Promise<T>,
): Promise<T> {
  const { disk, images } = member;
  const files = walFilesOf(member);
  const [old = emptyImage(), second] = images.stores;
  if (second !== undefined) throw new Error("a leader's snapshot is being installed");

  const delay = () => sleep(files.clock, writeMs);
  let staged = emptyImage();
  const createBackend = () => {
    staged = emptyImage();
    return openDurableStore(staged, delay);
  };

  const site: RepairSite = {
    files,
    rejected: old.journal.flatMap((record) => (record.event === "rejected" ? [record.index] : [])),
    openWal: (from) => openWal({ ...files, metadata: noBytes, segmentBytes, random: () => 1 }, from),
    openOld: () => openOld(old, member.startError),
    checkOld: async () => checkImage(old),

    async updateOld(_lastIndex, work) {
      const backend = await openDurableStore(old, delay);
      const onBump = async (made: RevisionBump) => {
        member.history = afterBump(member.history, made, newGenerationId());
      };
      return work(backend, onBump).finally(() => backend.close());
    },

    async stage(build) {
      const result = await build({ createBackend, createPath: () => Promise.reject(new Error("no paths")) });
      await delay();
      staged.durableCount = staged.written.length;
      return result;
    },

    async install({ bump, replacement }) {
      if (bump !== undefined) member.history = afterBump(member.history, bump, newGenerationId());
      await delay();
      // No server has closed it.
      staged.isClosed = false;
      images.stores = [staged];
      member.isRepairedButNotStarted = true;
      member.startError = undefined;

      if (replacement !== undefined) await replaceWal(files, replacement);
      return "the quarantine";
    },
  };

  await disk.makeDir(walDir);
  disk.hook = async ({ kind }) => {
    if (kind !== "read" && kind !== "open") await delay();
    return kind === "read" ? readFaultOf(member) : undefined;
  };
  return work(site).finally(() => {
    disk.hook = undefined;
  });
}

/** Counts one read of the WAL, and returns its fault. */
function readFaultOf(member: SimMember): DiskFault | undefined {
  const burst = member.plannedBurst;
  if (burst?.readsBefore === 0) burst.start();
  if (burst !== undefined) burst.readsBefore--;

  return member.failsReads ? { code: "EIO" } : undefined;
}

async function openOld(image: StoreImage, startError: Error | undefined): Promise<OldDatabase> {
  if (startError !== undefined) throw new BackendCorruptError("store", "header", startError.message);

  const { intact } = await openDurableStore(imageAfterKill(image), async () => {});
  const { position } = intact;
  const metaOf = (buckets: readonly string[]) =>
    buckets.flatMap((bucket) =>
      intact.meta(bucket, undefined, everything).map((row) => ({ bucket, ...row })),
    );

  return {
    position,
    wasClosed: image.isClosed === true && image.crashIndex !== position.appliedIndex,
    close() {},

    async readMeta(buckets) {
      const incompleteBuckets = buckets.filter((bucket) => bucket === image.corruptBucket);
      return { meta: metaOf(buckets), incompleteBuckets, seal: "matches" };
    },

    async copyTo(target, { buckets, findValues }) {
      requireIntactMeta(image, buckets);

      const versions = intact.history({ revision: 0 as Revision, sub: 0 }, everything, everything);
      let placeholders = versions.filter(({ key }) => image.corruptKeys.has(key));
      await findValues?.((key, value) => {
        placeholders = placeholders.filter(
          (lost) => lost.key !== toBinaryKey(key) || !sameBytes(lost.value!, value),
        );
      });

      await target.write({ ...position, versions, meta: metaOf(buckets), isImport: true });
      return {
        placeholders,
        hasLostVersions: placeholders.length > 0,
        unidentified: [],
        gaps: [],
        incompleteBuckets: [],
        doubts: image.staleKey === undefined ? [] : ["keys"],
      };
    },
  };
}
