/**
 * Bugs of the recovery rules, for `HealingSimulation`. Each changes what the host does with a step, which has
 * the effect of a wrong rule in `decide`, and gets past the loop's own assertions.
 */

import { noMember } from "../../src/lib/ids.ts";
import type { Staging } from "../../src/recovery/rebuild/base-source.ts";
import type { RepairSite } from "../../src/recovery/rebuild/rebuild-member.ts";
import type { BackupCheck } from "../../src/replication/raft/start/bootstrap.ts";
import { authBuckets } from "../../src/state/auth/auth-state.ts";
import type { Version } from "../../src/storage/backend/backend.ts";
import type { WalFiles } from "../../src/storage/wal/salvage.ts";
import type { HealingOptions } from "./healing.ts";
import type { StoreImage } from "./world/durable-store.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

export interface HealingBug extends Required<Pick<HealingOptions, "recovery" | "size" | "patchHost">> {
  readonly name: string;
  /** Set for a bug that a mix of all faults rarely triggers. */
  readonly faults?: HealingOptions["faults"];
  /** Matches the expected failure message. */
  readonly found: RegExp;
  /** The first seed to try, chosen to trigger the bug quickly. */
  readonly firstSeed: number;
}

const lostWrite = /durable: /;
const noBase = { kind: "unfit", reason: "no base was tried", hasCopied: false } as const;

export const healingBugs: readonly HealingBug[] = [
  {
    name: "a restore ignores the WAL",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 13,
    patchHost(host) {
      host.rebase = async () => noBase;
    },
  },
  {
    name: "members without a database wait for a quorum that needs them",
    recovery: "automatic",
    size: 3,
    found: /liveness/,
    firstSeed: 9,
    patchHost(host) {
      host.rebase = async () => noBase;
    },
  },
  {
    name: "a known loss does not raise the revision",
    recovery: "automatic",
    size: 2,
    found: /unique revisions/,
    firstSeed: 36,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a repair that loses the last writes is tried before the backup",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 26,
    patchHost(host) {
      const repair = host.repair.bind(host);
      host.repair = (step, surveyWal) => repair({ ...step, lossMax: "last writes" }, surveyWal);
    },
  },
  {
    name: "a base must reach a database that nothing can use",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 26,
    patchHost(host) {
      const rebase = host.rebase.bind(host);
      const oldRevision = () => host.withSite(async (site) => (await site.openOld()).position.revision);
      host.rebase = async (step, surveyWal) => {
        const revisionMin = await oldRevision().catch(() => 0);
        return rebase({ ...step, revisionMin }, surveyWal);
      };
    },
  },
  {
    name: "a WAL counts as missing after one failed read",
    faults: ["unreadable files"],
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 26,
    patchHost(host) {
      const rebase = host.rebase.bind(host);
      const isReadable = () => host.withSite(({ files }) => canReadFirstSegment(files)).catch(() => false);
      host.rebase = async (step, surveyWal) => ((await isReadable()) ? rebase(step, surveyWal) : noBase);
    },
  },
  {
    name: "stale data is kept without a revision bump",
    recovery: "off",
    size: 1,
    found: /unique revisions/,
    firstSeed: 8,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a member forgets that it has started without a comparison",
    faults: ["disk image", "rollback", "target outage", "power loss"],
    recovery: "default",
    size: 1,
    found: /unique revisions/,
    firstSeed: 6,
    patchHost(host) {
      const writeHistory = host.writeHistory.bind(host);
      host.writeHistory = async (history) => {
        if (history.kind !== "uncompared") await writeHistory(history);
      };
    },
  },
  {
    name: "a start after a reboot does not check the database",
    recovery: "default",
    size: 1,
    found: /durable: the cluster serves/,
    firstSeed: 10,
    patchHost(host, member) {
      const { open } = host;
      host.open = (step) => {
        for (const image of member.images.stores) image.hasRebooted = false;
        return open(step);
      };
    },
  },
  {
    name: "any database confirms the end of the WAL",
    faults: ["unreadable files"],
    recovery: "default",
    size: 3,
    found: /log safety/,
    firstSeed: 31,
    patchHost: trustAnyDatabase,
  },
  {
    name: "an old image takes back the writes that it has not uploaded",
    recovery: "default",
    size: 1,
    found: /stale data: /,
    firstSeed: 182,
    patchHost(host) {
      const askBackup = host.askBackup.bind(host);
      host.askBackup = async (...args) => ({ ...(await askBackup(...args)), isOwnUpload: true });
    },
  },
  {
    name: "a member stops again and again for one finding",
    faults: ["corrupt row", "power loss"],
    recovery: "default",
    size: 1,
    found: /one attempt: /,
    firstSeed: 5,
    patchHost(host, member) {
      const { open } = host;
      host.open = (step) => {
        for (const { journal } of member.images.stores)
          journal.splice(0, journal.length, ...journal.filter(({ event }) => event !== "attempt"));
        return open(step);
      };
    },
  },
  {
    name: "a repair gives up the last writes with the default settings",
    recovery: "default",
    size: 1,
    found: /lossless: /,
    firstSeed: 36,
    patchHost(host) {
      const rebase = host.rebase.bind(host);
      host.rebase = ({ mustBeLossless: _, ...step }, surveyWal) => rebase(step, surveyWal);
    },
  },
  {
    name: "a corrupt tail needs an operator",
    recovery: "default",
    size: 1,
    found: /liveness/,
    firstSeed: 6,
    patchHost(host) {
      const repair = host.repair.bind(host);
      host.repair = async (step, surveyWal) =>
        step.truncates ? { kind: "blocked", reason: "the tail stays" } : repair(step, surveyWal);
    },
  },
  {
    name: "the default drops a change of access with a corrupt tail",
    recovery: "default",
    size: 1,
    found: /lossless: /,
    firstSeed: 33,
    patchHost(host) {
      const repair = host.repair.bind(host);
      host.repair = (step, surveyWal) => {
        const corrupt = step.corruptTail?.tail.corrupt;
        if (corrupt !== undefined) Object.assign(corrupt, { changesAccess: false });
        return repair(step, surveyWal);
      };
    },
  },
  {
    name: "a repair drops its last write",
    recovery: "default",
    size: 1,
    found: /durable: |state: /,
    firstSeed: 3,
    patchHost: (host, member) =>
      patchSite(host, (site) => ({
        async install(change) {
          const quarantine = await site.install(change);
          dropLastWrite(member.images.stores[0]!);
          return quarantine;
        },
      })),
  },
  {
    name: "a repair changes a byte of each value",
    recovery: "default",
    size: 1,
    found: /state: .* never written/,
    firstSeed: 1,
    patchHost: (host) => patchVersions(host, (version) => [withOtherByte(version)]),
  },
  {
    name: "a replay skips deletions",
    recovery: "default",
    size: 1,
    found: /state: .* but beside these markers it is absent/,
    firstSeed: 1,
    patchHost: (host) => patchVersions(host, (version) => (isDeletion(version) ? [] : [version])),
  },
  {
    name: "a base need not reach the member's own files",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 14,
    patchHost(host) {
      const rebase = host.rebase.bind(host);
      host.rebase = (step, surveyWal) => rebase({ ...step, indexMin: 0, revisionMin: 0 }, surveyWal);
    },
  },
  {
    name: "an unconfirmed end of the WAL needs no bump",
    recovery: "default",
    size: 1,
    found: /unique revisions/,
    firstSeed: 11,
    patchHost: trustAnyDatabase,
  },
  {
    name: "a member forgets its vote when it takes a base",
    recovery: "default",
    size: 3,
    found: /log safety: .* has lost its vote/,
    firstSeed: 1,
    patchHost: (host) =>
      patchSite(host, (site) => ({
        async openWal(from) {
          const opened = await site.openWal(from);
          const save = opened.wal.save.bind(opened.wal);
          opened.wal.save = ({ hardState, ...batch }, done) =>
            save({ ...batch, hardState: hardState && { ...hardState, vote: noMember } }, done);
          return opened;
        },
      })),
  },
  {
    name: "a base turns authentication off",
    recovery: "automatic",
    size: 1,
    found: /authentication: /,
    firstSeed: 28,
    patchHost: (host) =>
      patchSite(host, (site) => ({
        async openOld() {
          const old = await site.openOld();
          const withoutAuth = (buckets: readonly string[]) =>
            buckets.filter((name) => name !== authBuckets.auth);
          return { ...old, readMeta: (buckets) => old.readMeta(withoutAuth(buckets)) };
        },
      })),
  },
];

/** Makes a member take its old database for one that was closed. */
export function trustAnyDatabase(host: SimRecoveryHost): void {
  patchSite(host, (site) => ({ openOld: async () => ({ ...(await site.openOld()), wasClosed: true }) }));
}

function patchSite(host: SimRecoveryHost, patch: (site: RepairSite) => Partial<RepairSite>): void {
  const withSite = host.withSite.bind(host);
  host.withSite = (work) => withSite((site) => work({ ...site, ...patch(site) }));
}

/** Changes the versions that are written to a new database. */
function patchVersions(host: SimRecoveryHost, patch: (version: Version) => Version[]): void {
  const patched = (staging: Staging): Staging => ({
    ...staging,
    async createBackend() {
      const backend = await staging.createBackend();
      const write = backend.write.bind(backend);
      backend.write = (memtable) => write({ ...memtable, versions: memtable.versions.flatMap(patch) });
      return backend;
    },
  });
  patchSite(host, (site) => ({ stage: (build) => site.stage((staging) => build(patched(staging))) }));
}

/** The version with the empty key marks a revision bump. */
const isWrite = ({ key }: Version): boolean => key !== "";
const isDeletion = (version: Version): boolean => isWrite(version) && version.version === 0;

const withOtherByte = (version: Version): Version => ({
  ...version,
  value: version.value?.map((byte, at) => (at === 0 ? byte ^ 1 : byte)),
});

function dropLastWrite({ written }: StoreImage): void {
  const at = written.findLastIndex((step) => "memtable" in step && step.memtable.versions.some(isWrite));
  const step = written[at];
  if (step === undefined || !("memtable" in step)) return;

  const { memtable } = step;
  const last = memtable.versions.findLast(isWrite);
  written[at] = { memtable: { ...memtable, versions: memtable.versions.filter((row) => row !== last) } };
}

function patchCheck(host: SimRecoveryHost, patch: BackupCheck): void {
  const { open } = host;
  host.open = async (step) => {
    const loaded = await open(step);
    if (loaded === "empty") return loaded;

    return { ...loaded, serve: (check, hooks) => loaded.serve({ ...check, ...patch }, hooks) };
  };
}

/** @throws if the one read fails. */
async function canReadFirstSegment({ disk, dir }: WalFiles): Promise<boolean> {
  const [name] = await disk.list(dir);
  const file = await disk.open(`${dir}/${name}`, "read");
  await file.read(new Uint8Array(1), 0).finally(() => file.close());
  return true;
}
