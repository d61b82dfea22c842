/**
 * Bugs of the recovery rules, for `HealingSimulation`. Each changes what the host does with a step, which has
 * the effect of a wrong rule in `decide`, and gets past the loop's own assertions.
 */

import type { RepairSite } from "../../src/recovery/rebuild/rebuild-member.ts";
import type { BackupCheck } from "../../src/replication/raft/start/bootstrap.ts";
import type { WalFiles } from "../../src/storage/wal/salvage.ts";
import type { HealingOptions } from "./healing.ts";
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

/** The first three are rules of 0.2.0, and the fifth and the sixth are rules of 0.3.0. */
export const healingBugs: readonly HealingBug[] = [
  {
    name: "a restore ignores the WAL",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 4,
    patchHost(host) {
      host.rebase = async () => noBase;
    },
  },
  {
    name: "members without a database wait for a quorum that needs them",
    recovery: "automatic",
    size: 3,
    found: /liveness/,
    firstSeed: 6,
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
    firstSeed: 104,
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
    firstSeed: 203,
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
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 272,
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
    firstSeed: 34,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a member forgets that it has started without a comparison",
    faults: ["disk image", "rollback", "target outage", "power loss"],
    recovery: "default",
    size: 1,
    found: /unique revisions/,
    firstSeed: 30,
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
    firstSeed: 11,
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
    firstSeed: 12,
    patchHost: trustAnyDatabase,
  },
  {
    name: "an old image takes back the writes that it has not uploaded",
    recovery: "default",
    size: 1,
    found: /stale data: /,
    firstSeed: 15,
    patchHost(host) {
      const askBackup = host.askBackup.bind(host);
      host.askBackup = async (...args) => ({ ...(await askBackup(...args)), isOwnUpload: true });
    },
  },
  {
    name: "a member stops again and again for one finding",
    recovery: "default",
    size: 1,
    found: /one attempt: /,
    firstSeed: 43,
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
    firstSeed: 44,
    patchHost(host) {
      const rebase = host.rebase.bind(host);
      host.rebase = ({ mustBeLossless: _, ...step }, surveyWal) => rebase(step, surveyWal);
    },
  },
];

/** Makes a member take its old database for one that was closed. */
export function trustAnyDatabase(host: SimRecoveryHost): void {
  const withSite = host.withSite.bind(host);
  const trusting = (site: RepairSite): RepairSite => ({
    ...site,
    openOld: async () => ({ ...(await site.openOld()), wasClosed: true }),
  });
  host.withSite = (work) => withSite((site) => work(trusting(site)));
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
