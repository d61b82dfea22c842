/**
 * Executes the failure table of docs/operations/disaster-recovery.md, row by row, and the three values of
 * `--recovery`.
 */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { readCatalog } from "../../../src/backup/catalog.ts";
import { openTarget } from "../../../src/backup/open-target.ts";
import { readAll } from "../../../src/backup/target.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { mustExec } from "../../framework/exec.ts";
import { documentedFailures } from "../../framework/failure-table.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { untilRedundant } from "../../robustness/witness/test-witness.ts";
import type { RestrictedTarget } from "./restricted-targets.ts";

const bump = 1_000_000_000_000;

/** A cluster with its own backup. */
class BackedUpCluster {
  readonly cluster: Cluster;
  readonly target: RestrictedTarget;
  readonly binary: string;
  readonly dir: string;
  readonly #metricsPorts: readonly number[];
  settings: Settings = { "initial-cluster-state": "auto", recovery: "automatic" };
  /** The revision of the last write that is in the backup. */
  revision = 0;

  constructor(cluster: Cluster, target: RestrictedTarget, binary: string, dir: string, ports: number[]) {
    [this.cluster, this.target, this.binary, this.dir] = [cluster, target, binary, dir];
    this.#metricsPorts = ports;
  }

  get first(): ClusterMember {
    return this.cluster.members[0]!;
  }

  async start(members = this.cluster.members): Promise<void> {
    for (const member of members) {
      if (member.server !== undefined) rmSync(member.server.logFile, { force: true });
      await this.cluster.startMember(member, "new", {
        "backup-to": this.target.name,
        "backup-delay": "400ms",
        "audit-log": join(this.dir, `${member.name}.audit`),
        "listen-metrics-urls": `http://127.0.0.1:${this.#metricsPorts[this.cluster.members.indexOf(member)]}`,
        ...this.settings,
      });
    }
  }

  probe = (path: string) => httpGet(this.#metricsPorts[0]!, path, 5_000);
  catalog = async () => readCatalog(await openTarget(this.target.name));

  /** Writes the key, and waits until the backup has it. */
  async write(value: string, member = this.first): Promise<void> {
    this.revision = await member.client.put("key", value);
    await eventually(
      "the write is in the backup",
      async () =>
        (await this.catalog()).histories.some(({ chains }) => chains.at(-1)?.to.revision === this.revision),
      despiteErrors,
    );
  }

  async loseDisks(members = this.cluster.members): Promise<void> {
    await Promise.all(members.map((member) => member.kill()));
    for (const { dataDir } of members) rmSync(dataDir, { recursive: true, force: true });
  }

  /** The first member logs `reason`, is live and not ready, and accepts no clients. */
  async waits(reason: RegExp): Promise<void> {
    await this.first.server!.logged(reason);
    await eventually(
      "the member is live",
      async () => (await this.probe("/livez")).status === 200,
      despiteErrors,
    );
    assert.equal((await this.probe("/readyz")).status, 503);
    await assert.rejects(httpGet(this.first.clientPort, "/version"), { code: "ECONNREFUSED" });
  }

  /** All members are voters and have `value`, at a revision that no client has seen. */
  async serves(value: string): Promise<void> {
    for (const member of this.cluster.members) {
      await member.ready();
      await eventually(
        "the member is a voter",
        async () => !(await member.client.status()).isLearner,
        despiteErrors,
      );
      assert.equal(await member.client.get("key"), value);
    }
    assert.ok((await this.first.client.status()).revision >= this.revision + bump);
  }

  /** Runs the command that the first member has logged. */
  async runLoggedCommand(flags = ""): Promise<void> {
    const [, args] = /`etclite (utl restore --from [^`]*)`/.exec(this.first.log())!;
    await mustExec("sh", ["-c", `"${this.binary}" ${args} ${flags}`]);
  }

  /** Names of the entries files, in log order. */
  async entriesFiles(): Promise<string[]> {
    const [history] = (await this.catalog()).histories;
    return history!.segments.flatMap(({ recent }) => recent.map(({ name }) => name));
  }
}

interface Row {
  readonly size?: number;
  readonly settings?: Settings;
  /** Starts with a running cluster whose backup has `key` = "one". */
  run(site: BackedUpCluster): Promise<void>;
}

/** A missing or corrupt file holds the second of three writes. */
const badFile = (isCorrupt: boolean): Row => ({
  async run(site) {
    const { revision } = site;
    await site.write("two");
    const name = (await site.entriesFiles()).at(-1)!;
    await site.write("three");
    await site.loseDisks();
    const target = await openTarget(site.target.name);
    const bytes = (await readAll(target, name)).map((byte, at) => (at === 40 ? byte ^ 1 : byte));
    await target.remove(name);
    if (isCorrupt) await target.create(name, [bytes], bytes.length);
    await site.start();
    await site.waits(new RegExp(`--to-revision ${revision} restores`));
    // Stopped, because the command is rejected during an attempt.
    await site.first.stop();
    await site.runLoggedCommand(`--to-revision ${revision}`);
    site.revision = revision;
    await site.start();
    await site.serves("one");
  },
});

const restricted = (restriction: Parameters<RestrictedTarget["restrict"]>[0], reason: RegExp): Row => ({
  async run(site) {
    await site.loseDisks();
    await site.target.restrict(restriction);
    await site.start();
    await site.waits(reason);
    await site.target.restrict(undefined);
    await site.serves("one");
    assert.equal(site.first.log().match(/"restoring a backup"/g)!.length, 1, "one download");
  },
});

const failures: Readonly<Record<string, Row>> = {
  "Another member has data or does not respond": {
    size: 3,
    async run(site) {
      const [first, second, survivor] = site.cluster.members as [ClusterMember, ClusterMember, ClusterMember];
      await survivor.kill();
      await site.loseDisks([first, second]);
      await site.start([first, second]);
      await site.waits(/only when all its members respond/);
      await site.start([survivor]);
      await site.waits(/--force-new-cluster/);
      assert.doesNotMatch(first.log(), /restoring/);
      await site.loseDisks([survivor]);
      await site.start([survivor]);
      await site.serves("one");
      assert.match(second.log(), /n1 is restoring the backup/);
    },
  },
  "The only data is corrupt": {
    async run(site) {
      await site.first.stop();
      rmSync(join(site.first.dataDir, "member/wal"), { recursive: true });
      const explicit = site.settings;
      site.settings = { "initial-cluster-state": "auto" };
      await site.start();
      await site.waits(/no member has usable data/);
      assert.doesNotMatch(site.first.log(), /restoring/);
      await site.first.kill();
      site.settings = explicit;
      await site.start();
      await site.first.server!.logged(/repaired the database/);
      await site.first.server!.ready();
    },
  },
  "The target is unreachable or missing": {
    async run(site) {
      await restricted("unreachable", /waiting to restore the backup/).run(site);
      await site.write("one");
      await restricted("missing", /does not exist|NoSuchBucket/).run(site);
    },
  },
  "The listing is incomplete": restricted("incomplete", /waiting to restore the backup/),
  "The target rejects writes": restricted("read-only", /waiting to restore the backup.*timeline\.json/),
  "The target has several histories": {
    async run(site) {
      const { tip } = (await site.catalog()).histories[0]!;
      await site.loseDisks();
      site.settings = { ...site.settings, recovery: "off" };
      await site.start();
      await site.first.ready();
      assert.equal(await site.first.client.get("key"), undefined);
      await site.first.client.put("other", "");
      await site.write("two");
      await site.loseDisks();
      site.settings = { ...site.settings, recovery: "automatic" };
      await site.start();
      await site.waits(/2 separate histories: choose --timeline \S+ .* or --timeline/);
      await site.first.kill();
      await site.runLoggedCommand(`--timeline ${tip.id}`);
      await site.start();
      site.revision = 2;
      await site.serves("one");
    },
  },
  "The latest recovery point is corrupt": badFile(true),
  "The latest recovery point follows a gap": badFile(false),
  "The backup has another cluster token": {
    async run(site) {
      await site.loseDisks();
      site.settings = { ...site.settings, "initial-cluster-token": "another site" };
      await site.start();
      await site.waits(/another --initial-cluster-token/);
    },
  },
  "A member with another name wrote the backup, and the token is the default": {
    settings: { recovery: "automatic", "initial-cluster-token": "etcd-cluster" },
    async run(site) {
      const { settings, first } = site;
      await site.loseDisks();
      site.settings = { ...settings, name: "other", "initial-cluster": `other=${first.peerUrl}` };
      await site.start();
      await site.waits(/not by other: if that is another device/);

      await first.stop();
      site.settings = settings;
      await site.start();
      await site.serves("one");
    },
  },
  "The key is wrong or not configured": {
    async run(site) {
      const { settings, binary, first } = site;
      const path = join(site.dir, "backup.key");
      const keygen = async () => (await mustExec(binary, ["utl", "keygen"])).stdout;
      const [right, wrong] = [await keygen(), await keygen()];
      const withKey = { ...settings, "backup-key-file": path };
      await first.stop();
      writeFileSync(path, right);
      site.settings = withKey;
      await site.start();
      await first.ready();
      await site.write("two");
      await eventually(
        "a snapshot is encrypted",
        async () => (await site.catalog()).histories[0]!.snapshots.length > 1,
        despiteErrors,
      );
      await site.loseDisks();
      site.settings = settings;
      await site.start();
      await site.waits(/is encrypted with key \w+: specify the key file with --backup-key-file/);
      await first.stop();
      writeFileSync(path, wrong);
      site.settings = withKey;
      await site.start();
      await site.waits(/is encrypted with key \w+: add it to the key file/);
      writeFileSync(path, right);
      await site.serves("two");
      await site.write("three");
      const { snapshots } = (await site.catalog()).histories.at(-1)!;
      assert.equal(snapshots.length, 1);
      await assert.rejects(readAll(await openTarget(site.target.name), snapshots[0]!.name), /is encrypted/);
      await site.loseDisks();
      await site.start();
      await site.serves("three");
    },
  },
  "The backup is still growing": {
    async run(site) {
      const { binary, dir, target } = site;
      const clone = await createSite(binary, join(dir, "clone"), target, 1);
      await using _ = clone.cluster;
      clone.settings = { ...clone.settings, "backup-delay": "1s" };
      await clone.start();
      await eventually(
        "the clone waits",
        async () => {
          await site.first.client.put("key", "two");
          return /the backup is still growing \(n1 on /.test(clone.first.log());
        },
        despiteErrors,
      );
      await clone.waits(/still growing/);
      await site.first.stop();
      await clone.serves("two");
    },
  },
};

const others: Readonly<Record<string, Row>> = {
  "a member that is killed during the restore restores again": {
    async run(site) {
      await site.loseDisks();
      await site.target.restrict("read-only");
      site.settings = { ...site.settings, "wal-dir": join(site.dir, "wal") };
      await site.start();
      await site.waits(/waiting to restore the backup.*timeline\.json/);
      await site.first.kill();
      assert.ok(existsSync(join(site.first.dataDir, "member.auto-restoring/member/snap/etclite/store")));
      await site.target.restrict(undefined);
      await site.start();
      await site.serves("one");
    },
  },
  "a member that loses its disk again before a peer has joined restores the new history": {
    async run(site) {
      for (let round = 0; round < 3; round++) {
        await site.loseDisks();
        await site.start();
        await site.serves("one");
        site.revision = (await site.first.client.status()).revision;
      }
    },
  },
  "a restore is recorded, and the backup continues without a second snapshot": {
    settings: { "initial-cluster-state": "auto" },
    async run(site) {
      await site.loseDisks();
      await site.start();
      await site.serves("one");
      await site.write("two");
      const histories = (await site.catalog()).histories;
      assert.deepEqual(
        histories.map(({ snapshots }) => snapshots.length),
        [1, 1],
      );
      const [, seconds] = /^etclite_restored_timestamp_seconds (\S+)$/m.exec(
        (await site.probe("/metrics")).body,
      )!;
      assert.ok(Math.abs(Number(seconds) - Date.now() / 1000) < 120, seconds);
      const audit = readFileSync(join(site.dir, "n1.audit"), "utf8");
      assert.match(audit, /"cause":"automatic restore",.*"backup-revision":2,"bumped-to":1000000000002/);
      await site.first.kill();
      await site.start();
      await site.first.ready();
      assert.equal(await site.first.client.get("key"), "two");
      assert.doesNotMatch(site.first.log(), /restoring/);
    },
  },
  "a restore of 40 MB keeps to --memory-limit": {
    async run(site) {
      const value = "x".repeat(40_000);
      for (let key = 0; key < 1000; key++) await site.first.client.put(`large/${key}`, value);
      await site.write("two");
      await site.loseDisks();
      // The S3 client and the parts of an upload do not fit in the smallest limit. See
      // docs/operations/memory.md.
      const limitMiB = site.target.name.startsWith("s3:") ? 96 : 64;
      site.settings = { ...site.settings, "memory-limit": `${limitMiB}MiB` };
      await site.start();
      let peakBytes = 0;
      const timer = setInterval(() => {
        peakBytes = Math.max(peakBytes, site.first.server!.anonymousBytes());
      }, 10);
      await site.first.server!.logged(/restored the backup/).finally(() => clearInterval(timer));
      console.log(`     peak: ${Math.round(peakBytes / 2 ** 20)} MiB`);
      assert.ok(peakBytes > 0 && peakBytes < limitMiB * 2 ** 20, `${peakBytes} bytes of anonymous memory`);
      await site.serves("two");
    },
  },
  "a single member with `new` waits for the logged command, or restores if it is told to": {
    settings: {},
    async run(site) {
      await site.loseDisks();
      await site.start();
      await site.waits(/to restore it, set recovery to automatic/);
      await site.runLoggedCommand();
      await site.serves("one");
      await site.write("two");
      await site.loseDisks();
      site.settings = { recovery: "automatic" };
      await site.start();
      await site.serves("two");
    },
  },
  "a pair with a witness restores itself, adds a witness, and survives the loss of a member": {
    size: 2,
    async run(site) {
      await using hub = await Cluster.start({ binary: site.binary, dir: join(site.dir, "hub"), size: 1 });
      const isProtected = () => untilRedundant(site.cluster.members.map(({ clientPort }) => clientPort));
      await site.cluster.stop();
      site.settings = { ...site.settings, witness: `${hub.urls[0]}/witness/site` };
      await site.start();
      await isProtected();
      // The first restore replays the entry that added the witness, and the second one starts beside a record
      // of a solo leader.
      for (const value of ["two", "three"]) {
        await eventually("a write", () => site.write(value, site.cluster.members[1]), { retryOnError: true });
        await site.loseDisks();
        await site.start();
        await site.serves(value);
        await isProtected();
        await site.first.kill();
      }
      await eventually("a write", () => site.write("four", site.cluster.members[1]), { retryOnError: true });
    },
  },
  "three members join a member that was restored by hand": {
    size: 3,
    settings: { "initial-cluster-state": "auto", recovery: "manual" },
    async run(site) {
      await site.loseDisks();
      await site.start();
      await site.waits(/to restore it, set recovery to automatic/);
      await site.runLoggedCommand();
      await site.serves("one");
    },
  },
};

async function createSite(
  binary: string,
  dir: string,
  target: RestrictedTarget,
  size: number,
): Promise<BackedUpCluster> {
  const ports = await Promise.all(Array.from({ length: size }, () => freePort()));
  return new BackedUpCluster(await Cluster.create({ binary, dir, size }), target, binary, dir, ports);
}

/** `createTarget` returns an empty target with a unique `name`. */
export async function checkAutomaticRestore(
  report: Report,
  binary: string,
  dir: string,
  kind: string,
  createTarget: (name: string) => RestrictedTarget,
): Promise<void> {
  const documented = documentedFailures(
    "docs/operations/disaster-recovery.md",
    "The automatic restore waits",
  );
  assert.deepEqual(Object.keys(failures), documented, "every row of the failure table has a check");
  for (const [at, [name, { size = 1, settings, run }]] of Object.entries({
    ...failures,
    ...others,
  }).entries()) {
    const check = async () => {
      const siteDir = join(dir, String(at));
      mkdirSync(siteDir, { recursive: true });
      const site = await createSite(binary, siteDir, createTarget(`site-${at}`), size);
      await using _ = site.cluster;
      site.settings = settings ?? site.settings;
      await site.start();
      await site.cluster.ready();
      await site.write("one");
      await run(site).finally(() => site.target.restrict(undefined));
    };
    await report.check(`automatic restore from ${kind}: ${name}`, check, 300_000);
  }
}
