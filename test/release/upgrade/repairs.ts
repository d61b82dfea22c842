/** Upgrades members whose database is corrupt, so that the current build repairs it, and rolls them back. */
import assert from "node:assert/strict";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { databaseOf, replaceWithGarbage } from "../../framework/corrupt-files.ts";
import type { Build } from "../../framework/released.ts";
import type { Deploy } from "./deployments.ts";
import type { Host } from "./host.ts";
import { assertNothingLost } from "./ledger.ts";
import { putBatch, type Revisions, readStored } from "./load.ts";
import { checkBackup } from "./restores.ts";
import { assertSameHistory, deployReleased } from "./servers.ts";
import type { Upgrade } from "./upgrade.ts";

/** See "Revision bumps" in docs/reference/data-loss.md. */
const bumpRevisions = 1e9;

export async function repairServers(deploy: Deploy, upgrade: Upgrade): Promise<void> {
  const { released, current, dir, log } = upgrade;
  await using stack = new AsyncDisposableStack();
  const { members, client, clientOptions, backupTo } = await deployReleased(deploy, upgrade, stack);

  let acknowledged = await putBatch(client, "released");
  let stepCount = 0;

  /** Starts a stopped member with `build`, checks the data, and resolves with further writes. */
  const startWith = async (host: Host, build: Build): Promise<Revisions> => {
    log(`${host.name} starts with ${build.name}`);
    host.installed = build;
    host.start();
    // `ctl status` would wait until the old files of the repair are deleted, but a rollback must accept them.
    const allServe = () => host.ctl("endpoint", "health", "--cluster");
    await eventually("all members serve", allServe, { ...despiteErrors, intervalMs: 500 });
    assertNothingLost(await readStored(client), acknowledged);

    const written = await putBatch(client, `step-${++stepCount}`);
    acknowledged = { ...acknowledged, ...written };
    await assertSameHistory(members, acknowledged);
    return written;
  };

  const upgradeCorrupt = async (host: Host): Promise<void> => {
    await host.stop("SIGKILL");
    replaceWithGarbage(databaseOf(host.dataDir));
    const before = acknowledged;
    const written = await startWith(host, current);

    const repair = /.*"repaired the database".*/.exec(host.log)?.[0];
    assert.ok(repair, `${host.name} has not repaired its database:\n${host.log}`);
    log(repair);
    if (members.length === 1) assertBumped(before, written);
  };

  // The first member of a cluster has only released peers, and the last one only upgraded peers.
  for (const host of members) await upgradeCorrupt(host);

  for (const host of members) {
    await host.stop("SIGKILL");
    await startWith(host, released);
  }

  // This WAL has passed through a repair, and then through the released version.
  await upgradeCorrupt(members[0]!);
  await checkBackup(backupTo, { reader: released, acknowledged, user: clientOptions.user, dir });
}

/** Asserts that a revision bump separates two sets of writes. */
export function assertBumped(before: Revisions, after: Revisions): void {
  const gap = Math.min(...Object.values(after)) - Math.max(...Object.values(before));
  assert.ok(gap > bumpRevisions, `the revision has risen by only ${gap}`);
}
