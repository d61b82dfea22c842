/** The first reading of a WAL misleads a repair: a read fails, or the WAL shows none of the peers. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { isLostData } from "../../../src/recovery/failure.ts";
import { repairForOperator } from "../../../src/recovery/rebuild/for-operator.ts";
import type { RepairSite } from "../../../src/recovery/rebuild/rebuild-member.ts";
import type { RepairReport } from "../../../src/recovery/report.ts";
import { membershipBuckets } from "../../../src/state/membership/cluster.ts";
import { BackendCorruptError } from "../../../src/storage/backend/errors.ts";
import { SimBackup } from "../world/sim-backup.ts";
import type { MemberHooks, SimMember } from "../world/sim-member.ts";
import type { SimRecoveryHost } from "../world/sim-recovery-host.ts";
import { uploadsOf } from "../world/sim-repair.ts";
import { startedCluster } from "./cluster-client.ts";

/** Starts a single member that may repair itself at a loss. */
async function started(patchHost: MemberHooks["patchHost"] = () => {}) {
  const onFatal = (member: SimMember, error: Error) => {
    if (!isLostData(error)) cluster.fatal.push({ member, error });
  };
  const hooks = { onFatal, patchHost };
  const { cluster, client, leader: member } = await startedCluster({ size: 1, isAuto: true, hooks });
  member.recovery = "automatic";

  const restart = () => {
    member.start();
    return cluster.until("a recovery", () => member.server?.hasLeader === true, 60_000);
  };
  return { cluster, client, member, restart };
}

describe("a replay from the first entry", { timeout: 120_000 }, () => {
  function tearDatabase(member: SimMember): void {
    member.crash("power");
    member.startError = new BackendCorruptError("store", "page", "corrupt");
  }

  it("keeps the writes after a bump, although a read of the entries before it fails", async () => {
    let onStage = () => {};
    const { client, member, restart } = await started((host) => {
      const withSite = host.withSite.bind(host);
      const observed = (site: RepairSite): RepairSite => ({
        ...site,
        stage(build) {
          onStage();
          return site.stage(build);
        },
      });
      host.withSite = (work) => withSite((site) => work(observed(site)));
    });

    await client.put(member, "before", "1");
    tearDatabase(member);
    await restart();
    const { header } = await client.put(member, "after", "1");
    assert.ok(header!.revision > jumpRevisions);

    // Two reads fail in every attempt, because a failed read is repeated, and so is a repair with a loss.
    let failureCount = 0;
    onStage = () => {
      const failureCountMax = failureCount + 2;
      member.disk.hook = async ({ kind }) => {
        if (kind !== "read" || failureCount === failureCountMax) return undefined;

        failureCount++;
        return { code: "EIO" };
      };
    };
    tearDatabase(member);
    await restart();

    assert.ok(failureCount > 0);
    for (const key of ["before", "after"]) assert.equal(await client.get(member, key), "1");
  });
});

describe("a member whose WAL was cut back to the time when it was alone", { timeout: 120_000 }, () => {
  /** Only the backup shows its two peers, and only they have the key "late". The member is down. */
  async function withCutWal(patchHost?: MemberHooks["patchHost"]) {
    const world = await started(patchHost);
    const { cluster, client, member } = world;
    const backup = new SimBackup(cluster.random);
    await client.put(member, "alone", "1");
    await cluster.run(6_000);
    member.keepImage();

    for (const name of ["m2", "m3"]) cluster.grow(name).start();
    await cluster.until("three voters", () => member.server!.cluster.voters().length === 3, 60_000);
    await client.put(member, "uploaded", "1");
    await cluster.run(6_000);
    backup.upload(member);
    member.backup = backup;

    member.crash("kill");
    await cluster.until("another leader", () => cluster.leader !== undefined, 60_000);
    await client.put(cluster.leader!, "late", "1");
    await cluster.run(6_000);

    member.rollBackWal();
    member.images.stores[0]!.corruptBucket = membershipBuckets.members;
    return world;
  }

  it("returns to its cluster with its ID", async () => {
    const { client, member, restart } = await withCutWal();
    const { id } = member;
    await restart();

    assert.equal(await client.get(member, "late"), "1");
    assert.equal(member.id, id);
  });

  it("gets a peer's later database from an operator's repair", async () => {
    let repair: ((host: SimRecoveryHost) => Promise<void>) | undefined;
    const { cluster, member } = await withCutWal((host) => {
      const { open } = host;
      host.open = async (step) => {
        await repair?.(host);
        return open(step);
      };
    });

    let report: RepairReport | undefined;
    repair = async (host) => {
      report = await repairForOperator({
        withSite: (work) => host.withSite(work),
        surveyWal: () => host.surveyWal(),
        clock: host.clock,
        sourcesOf: async (hasPeers) => host.sourcesOf(hasPeers),
        uploads: uploadsOf(member),
        onWarning() {},
      });
    };
    member.start();
    await cluster.until("a repair", () => report !== undefined, 60_000);

    assert.equal(report!.revision, cluster.leader!.server!.store.revision);
  });
});
