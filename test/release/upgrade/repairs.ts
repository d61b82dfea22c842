/** Upgrades members whose database is corrupt, so that the current build repairs it, and rolls them back. */
import assert from "node:assert/strict";
import { cpSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { corruptText, databaseOf, replaceWithGarbage, segmentsOf } from "../../framework/corrupt-files.ts";
import { assertNothingLost, type Revisions } from "../../framework/ledger.ts";
import type { Build } from "../../framework/released.ts";
import { type Deploy, withoutBackup } from "./deployments.ts";
import type { Host } from "./host.ts";
import { putBatch, readStored } from "./load.ts";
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

/** The current build drops a corrupt tail that the released version has left. Then both use the result. */
export async function dropCorruptTail(upgrade: Upgrade): Promise<void> {
  const { released, current, dir } = upgrade;
  await using stack = new AsyncDisposableStack();
  const { members, client } = await deployReleased(withoutBackup, upgrade, stack);
  const host = members[0]!;

  let acknowledged = await putBatch(client, "kept");
  const startWith = async (build: Build) => {
    host.installed = build;
    host.start();
    await eventually("the member serves", () => host.ctl("endpoint", "health"), despiteErrors);
    assertNothingLost(await readStored(client), acknowledged);
  };

  // The database must lack the corrupt entry, whenever the member writes to it.
  const [store, earlier] = [dirname(databaseOf(host.dataDir)), join(dir, "earlier-store")];
  await host.stop("SIGTERM");
  cpSync(store, earlier, { recursive: true });
  await startWith(released);
  const dropped = await putBatch(client, "dropped");
  await host.stop("SIGKILL");
  rmSync(store, { recursive: true });
  cpSync(earlier, store, { recursive: true });
  corruptText(segmentsOf(host.dataDir), Object.keys(dropped)[0]!);

  for (const [step, build] of [current, released, current].entries()) {
    await startWith(build);
    if (step === 0) assert.match(host.log, /dropped the corrupt tail of the WAL/);

    const written = await putBatch(client, `step-${step}`);
    assertBumped(dropped, written, bumpRevisions / 2);
    acknowledged = { ...acknowledged, ...written };
    await host.stop("SIGKILL");
  }
}

/** Asserts that a revision bump separates two sets of writes. */
export function assertBumped(before: Revisions, after: Revisions, gapMin = bumpRevisions): void {
  const gap = Math.min(...Object.values(after)) - Math.max(...Object.values(before));
  assert.ok(gap > gapMin, `the revision has risen by only ${gap}`);
}
