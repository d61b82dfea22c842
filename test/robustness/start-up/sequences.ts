/**
 * Runs documented recoveries one after another, with writes in between. A lost disk must then restore the
 * last served state.
 */
import assert from "node:assert/strict";
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import type { Random } from "../../framework/random.ts";
import { copy, filesIn, type ObservedCluster, remove, Violation } from "./observed-cluster.ts";
import { forced, Operator } from "./operator.ts";
import { followRunbook, isRunbook, type Runbook } from "./runbooks.ts";
import { faults } from "./states.ts";

interface Context {
  readonly site: ObservedCluster;
  readonly operator: Operator;
  readonly random: Random;
  /** Copies of the first member's disk, one from before each step. All lack writes. */
  readonly images: { readonly dir: string; readonly keys: readonly string[]; readonly revision: number }[];
}

/**
 * Each begins with all members stopped and a complete backup. The members that it leaves stopped are then
 * started.
 */
const steps = {
  force,
  async "forgotten-force"(context: Context) {
    const { site } = context;
    await force(context);
    site.first.settings = forced;
    await rebuilt(site);
    if (site.peers.length > 0) await site.first.process!.stop();
    await site.write(3, site.members.at(-1));
    await site.kill();
  },
  async "old-image"(context: Context) {
    rollBack(context);
    await recover(context);
  },
  async "forced-old-image"(context: Context) {
    rollBack(context);
    await force(context);
  },
  async "forced-lost-disk"(context: Context) {
    remove(context.site.first.dataDir);
    await force(context);
  },
  async "lost-tail"(context: Context) {
    loseTail(context);
    await recover(context);
  },
  async corrupt(context: Context) {
    const { site } = context;
    for (const file of filesIn(site.first.path()))
      if (/etclite\/store(\.2)?\/store\.db/.test(file)) faults.zeroed(file);
    site.first.notePrecious();
    if (site.shape.size === 1 && site.shape.backup !== "restore") await recover(context);
  },
  /**
   * The image has an ID that the cluster has removed since, and starts before any peer can report the
   * removal.
   */
  async "removed-image"(context: Context): Promise<void> {
    const { site, images } = context;
    if (site.peers.length === 0) return steps.corrupt(context);

    // With its WAL, the member would take a base and keep its ID.
    for (const file of filesIn(site.first.path("wal"))) if (file.endsWith(".wal")) faults.zeroed(file);
    await steps.corrupt(context);
    await rebuilt(site);
    await site.stop();
    copy(images.at(-1)!.dir, site.first.dataDir);
    site.first.notePrecious();
    site.first.start();
    await eventually(
      "the member runs Raft",
      () => site.first.log().some((line) => line.includes("now serving")),
      despiteErrors,
    );
  },
  async "snapshot-restore"({ site, operator }: Context) {
    await site.serve();
    await site.saveSnapshot();
    const { keys } = site;
    await site.write();
    await site.uploaded();
    await site.kill();
    for (const member of site.members) operator.moveAside(member);
    assert.equal(await operator.restoreSnapshot(`--initial-cluster=n1=${site.first.peerUrl}`), undefined);
    site.keys = keys;
  },
  async "point-in-time"({ site, operator, random, images }: Context) {
    const [{ keys, revision }, { configFile, peerUrl }] = [random.pick(images), site.first];
    for (const member of site.members) operator.moveAside(member);
    const flags = [
      `--config-file=${configFile}`,
      `--to-revision=${revision}`,
      `--initial-cluster=n1=${peerUrl}`,
    ];
    assert.equal(await operator.utl("restore", ...flags), undefined);
    site.keys = keys;
  },
  async "lost-disk"({ site, operator }: Context) {
    for (const { dataDir } of site.members) remove(dataDir);
    for (const peer of site.peers) peer.start();
    await operator.interruptStart();
  },
  offline: ({ site }: Context) => whileOffline(site, () => site.serve().then(() => site.write())),
  "offline-force": (context: Context) =>
    whileOffline(context.site, () => force(context).then(() => context.site.write())),
  async "offline-lost-tail"(context: Context) {
    loseTail(context);
    await whileOffline(context.site, () => recover(context).then(() => context.site.write()));
  },
  async "offline-old-image"(context: Context) {
    rollBack(context);
    await catchUpLate(context);
  },
  /** Both histories are kept, so an operator ends the step by choosing one. */
  async "offline-fork"(context: Context): Promise<void> {
    const { site } = context;
    if (site.peers.length > 0) return steps["old-image"](context);
    const put = async () => Number((await site.first.call("kv/put", { key: btoa("fork") })).header.revision);
    await site.serve();
    await site.saveSnapshot();
    await site.kill();
    rollBack(context);
    await whileOffline(site, async () => {
      site.first.start();
      await eventually("an offline write", put, { retryOnError: true });
    });
    const revision = async () => Number((await site.first.call("maintenance/status", {})).header.revision);
    await eventually("the revision rises", async () => (await revision()) > site.issued, despiteErrors).catch(
      ({ message }: Error) => {
        throw new Violation("no revision repeats", message);
      },
    );
    assert.ok((await site.first.outcome()).includes("fork"));
    site.issued = await put();
    await site.uploaded();
    await site.kill();
    context.operator.moveAside();
    assert.equal(await context.operator.restoreSnapshot(), undefined);
  },
  /** The refusal advises the setting that the previous start had. */
  async "force-and-lost-wal"(context: Context) {
    await force(context);
    if (context.site.peers.length > 0) return;
    await context.site.stop();
    remove(context.site.first.path("wal"));
    // A setting that an earlier step has forgotten would be ignored, with the advice to remove it.
    context.site.first.settings = {};
    context.site.first.start();
    if (typeof (await context.site.first.outcome()) === "string") {
      await context.site.kill();
      context.site.first.start(forced);
    }
  },
  /** After a power failure, the last writes are only in the WAL. */
  async "offline-unapplied-image"(context: Context) {
    const { site, images } = context;
    const log = join(site.dir, "wal");
    copy(site.first.path("wal"), log);
    await site.serve();
    await site.write();
    await site.uploaded();
    await site.kill();
    copy(images.at(-1)!.dir, site.first.dataDir);
    copy(log, site.first.path("wal"));
    await catchUpLate(context);
  },
  /** A spare card is prepared with a restore, and copied before its first start. */
  async "offline-restored-image"(context: Context): Promise<void> {
    const { site } = context;
    const image = join(site.dir, "spare");
    await steps["point-in-time"](context);
    copy(site.first.dataDir, image);
    await rebuilt(site);
    await site.write();
    await site.uploaded();
    await site.kill();
    copy(image, site.first.dataDir);
    await catchUpLate(context);
  },
};
export type Step = keyof typeof steps | Runbook;
export const stepNames = Object.keys(steps) as Step[];

async function runStep(name: Step, context: Context): Promise<void> {
  if (!isRunbook(name)) return steps[name](context);

  await followRunbook(context.site, name);
  await recover(context);
}

async function force({ site, operator }: Context): Promise<void> {
  for (const { dataDir } of site.peers) remove(dataDir);
  remove(site.first.storePath("forced"));
  site.first.notePrecious();
  await operator.force();
  site.checkKeys(await operator.recover());
}

async function recover({ site, operator }: Context): Promise<void> {
  site.first.notePrecious();
  for (const member of site.members) member.start();
  site.checkKeys(await operator.recover());
}

const rollBack = ({ site, random, images }: Context): void =>
  copy(random.pick(images).dir, site.first.dataDir);
const loseTail = ({ site, images }: Context): void =>
  copy(join(images.at(-1)!.dir, "member/wal"), site.first.path("wal"));

/** A single member cannot know that it is stale until the target returns. */
async function catchUpLate({ site, operator }: Context): Promise<void> {
  await whileOffline(site, async () => {
    for (const member of site.members) member.start();
    await operator.recover();
    // Only peers can show that the image is from another cluster, or from before a forced start.
    const allowed = site.peers.length > 0 ? ["join", "remove the flag"] : [];
    const others = operator.followed.filter((remedy) => !allowed.includes(remedy));
    assert.deepEqual(others, [], "an offline member must start");
  });

  // A sole voter now stops and waits for an operator. Any other member catches up from its peers.
  const isCurrentOrWaiting = async () => {
    const outcome = await site.first.outcome();
    return typeof outcome === "string" || outcome.join() === site.keys.join();
  };
  await eventually("the member stops serving stale data", isCurrentOrWaiting, despiteErrors).catch(
    ({ message }: Error) => {
      throw new Violation("nothing stale is served", message);
    },
  );
  site.checkKeys(await operator.recover());
}

async function whileOffline(site: ObservedCluster, body: () => Promise<void>): Promise<void> {
  renameSync(site.backup, `${site.backup}.away`);
  writeFileSync(site.backup, "");
  await body();
  remove(site.backup);
  renameSync(`${site.backup}.away`, site.backup);
}

async function rebuilt(site: ObservedCluster): Promise<void> {
  await site.serve();
  await eventually(
    "all members vote",
    async () => {
      const { members = [] } = await site.first.call("cluster/member/list", {});
      return members.filter((member) => !("isLearner" in member)).length === site.shape.size;
    },
    despiteErrors,
  );
}

export async function runSequence(
  site: ObservedCluster,
  names: readonly Step[],
  random: Random,
): Promise<string> {
  const context: Context = { site, random, operator: new Operator(site, random), images: [] };
  await site.serve();
  for (const [at, name] of [...names, "lost-disk" as const].entries()) {
    try {
      await site.write();
      await site.uploaded();
      // The image of a paused member is what a power failure would leave.
      const dir = join(site.dir, `image-${at}`);
      site.first.process!.signal("SIGSTOP");
      await eventually(
        "the disk is copied",
        () => copy(site.first.dataDir, dir) === undefined,
        despiteErrors,
      );
      site.first.process!.signal("SIGCONT");
      context.images.push({ dir, keys: site.keys, revision: site.issued });
      await site.write();
      await site.uploaded();
      // Offline, only the database has the writes of a lost tail.
      await (name === "offline-lost-tail" || random.chance(0.5) ? site.stop() : site.kill());
      await runStep(name, context);
      await rebuilt(site);
      await site.first.checkPrecious();
      await site.write(1);
    } catch (error) {
      (error as Error).message += `\nin step ${at + 1}, ${name}`;
      throw error;
    }
  }
  return "";
}
