/** `seed-file` in server processes and in the library. */
import assert from "node:assert/strict";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, it } from "node:test";
import { checkConfig } from "../../../src/cmd/check-config.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { mustExec } from "../../framework/exec.ts";
import { PostgresServer, postgresBinDir, postgresUrl } from "../../framework/postgres.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { Ctl, entries, inputOf, timeout } from "./site.ts";

const content = {
  keys: { "/color": "blue" },
  roles: { reader: ["read:/"], former: { absent: true } },
  users: { app: { password: "horse", roles: ["reader"] }, alice: { absent: true } },
};

const clusters: Cluster[] = [];
afterEach(async () => {
  for (const { members } of clusters.splice(0)) await Promise.all(members.map((member) => member.kill()));
});

async function siteOf(size: number, seed: unknown = content, settings: Settings = {}) {
  const dir = scratchDir("seed");
  const file = join(dir, "seed.yml");
  writeFileSync(file, inputOf(seed));
  const cluster = await Cluster.create({
    size,
    dir,
    settings: { "bcrypt-cost": 4, "seed-file": file, ...settings },
  });
  clusters.push(cluster);
  return { dir, file, cluster, member: cluster.members[0]! };
}

const withoutSeed = { "seed-file": "" };
const ctlOf = ({ url }: ClusterMember) => new Ctl(`--endpoints=${url}`);

/** The first successful response to a local read, which a member could serve earliest. */
const firstRead = (member: ClusterMember): Promise<string> =>
  eventually(
    "a read succeeds",
    async () => (await member.client.get("/color", { serializable: true })) ?? "nothing",
    despiteErrors,
  );

async function assertSeedsTogether(cluster: Cluster, state = "new"): Promise<void> {
  for (const member of cluster.members) await cluster.startMember(member, state);
  assert.deepEqual(await Promise.all(cluster.members.map(firstRead)), ["blue", "blue", "blue"]);
  assert.equal(await Ctl.of(cluster).revision(), 2);
  assert.equal(await Ctl.of(cluster).run("user list"), "app\n");
}

async function assertIsNotSeeded(member: ClusterMember): Promise<void> {
  await member.ready();
  assert.equal(await firstRead(member), "nothing");
  assert.equal(await ctlOf(member).run("user list"), "");
}

function utl(...args: string[]) {
  const { binary, leadingArgs = [] } = sourceCommand();
  return mustExec(binary, [...leadingArgs, "utl", ...args]);
}

/** Saves the snapshot of a store that has never had a key, and removes its data. */
async function emptySnapshot(): Promise<string> {
  const { cluster, member, dir } = await siteOf(1, content, withoutSeed);
  await cluster.startAll();
  await ctlOf(member).run(`snapshot save ${dir}/empty.db`);
  await member.kill();
  return `${dir}/empty.db`;
}

describe("seed-file", () => {
  it("applies once, and is not needed after a kill", { timeout }, async () => {
    const { cluster, member, file } = await siteOf(1);
    await cluster.startMember(member);
    assert.equal(await firstRead(member), "blue");
    for (const line of ["del /color", "user delete app"]) await ctlOf(member).run(line);

    for (const change of [() => writeFileSync(file, "keys: ["), () => rmSync(file)]) {
      await member.kill();
      change();
      await cluster.startMember(member);
      await assertIsNotSeeded(member);
    }
  });

  it("completes after a kill among its users, and keeps root's password", { timeout }, async () => {
    const names = Array.from({ length: 20 }, (_, at) => `user${at}`);
    const users = Object.fromEntries(["root", ...names].map((name) => [name, { password: "horse" }]));
    const { cluster, member, dir, file } = await siteOf(1, { keys: content.keys, users });
    writeFileSync(join(dir, "root"), "top");
    const auth = { "enable-authorization": true, "root-password-file": join(dir, "root") };

    await cluster.startMember(member, "new", { ...auth, "bcrypt-cost": 12 });
    await member.server!.logged(/"user0"/);
    await member.kill();

    writeFileSync(file, "keys: [");
    await cluster.startMember(member, "new", auth);
    assert.equal(await member.exited, 1);

    writeFileSync(file, inputOf({ keys: content.keys, users }));
    await cluster.startMember(member, "existing", auth);
    await member.ready();
    const root = ctlOf(member).with("--user=root:top");
    assert.equal(await root.run("get /color --print-value-only"), "blue\n");
    assert.deepEqual((await root.run("user list")).trim().split("\n"), Object.keys(users).sort());
  });

  it("stops a new member without a quorum, and check-config, until it is corrected", {
    timeout,
  }, async () => {
    const { cluster, member, file } = await siteOf(3, "keys: {/a: 1}\nuser: {}");
    let printed = "";
    const output = { out: () => {}, err: (text: string) => (printed += text) };
    assert.equal(await checkConfig([`--seed-file=${file}`], {}, output), 1);
    assert.match(printed, /seed\.yml:2:\d+: unknown section/);

    await cluster.startMember(member);
    assert.equal(await member.exited, 1);
    assert.match(member.log(), /seed\.yml:2:\d+: unknown section/);

    writeFileSync(file, inputOf(content));
    assert.equal(await checkConfig([`--seed-file=${file}`], {}, output), 0);
    await assertSeedsTogether(cluster);
  });

  it("seeds three members that bootstrap automatically", { timeout }, async () => {
    await assertSeedsTogether((await siteOf(3)).cluster, "auto");
  });

  it("holds a follower's clients while the leader has no seed", { timeout }, async () => {
    const { cluster, member: follower } = await siteOf(3);
    const others = cluster.members.slice(1);
    for (const member of others) await cluster.startMember(member, "new", withoutSeed);
    await Promise.all(others.map((member) => member.ready()));

    await cluster.startMember(follower);
    const read = firstRead(follower);
    await follower.server!.logged(/waiting for the leader to write the seed/);
    assert.match((await ctlOf(follower).try("status")).out, /waiting for the leader to write the seed/);

    await others[0]!.postPut("/color", "red");
    assert.equal(await read, "red");
    await follower.ready();
  });

  it("seeds a store that has run without it, and has never had a key", { timeout }, async () => {
    const { cluster, member } = await siteOf(1);
    await cluster.startMember(member, "new", withoutSeed);
    await member.ready();
    await member.stop();

    await cluster.startMember(member);
    assert.equal(await firstRead(member), "blue");
  });

  it("skips a member that joins, also after its restart", { timeout }, async () => {
    const { cluster, member: first } = await siteOf(1, "keys: [");
    await cluster.startMember(first, "new", withoutSeed);
    await first.ready();

    const second = await cluster.addMember();
    await first.client.memberAdd(second.peerUrl, false);
    for (const state of ["existing", "new"] as const) {
      await cluster.startMember(second, state);
      await assertIsNotSeeded(second);
      await second.kill();
    }
  });

  it("skips a restored store that has never had a key", { timeout }, async () => {
    const { cluster, member } = await siteOf(1);
    const identity = [
      `--initial-cluster=${cluster.initialCluster}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
    ];
    await utl(
      "snapshot",
      "restore",
      await emptySnapshot(),
      `--data-dir=${member.dataDir}`,
      "--name=n1",
      ...identity,
    );

    await cluster.startMember(member);
    await assertIsNotSeeded(member);
    assert.match(member.log(), /skipped the seed/);
  });

  it("yields to an automatic restore, which needs no valid seed", { timeout }, async () => {
    const backup = { "backup-to": scratchDir("seed-backup"), "backup-delay": "200ms", recovery: "automatic" };
    const { cluster, member, file } = await siteOf(1, content, backup);
    await cluster.startAll();
    await ctlOf(member).run("put /color red");
    const files = () => readdirSync(backup["backup-to"], { recursive: true, encoding: "utf8" });
    await eventually("the backup has started", () => files().some((name) => name.endsWith(".db")));
    await member.stop();

    rmSync(member.dataDir, { recursive: true });
    rmSync(file);
    await cluster.startMember(member);
    assert.equal(await firstRead(member), "red");
  });

  it("precedes the first recovery point", { timeout }, async () => {
    const target = scratchDir("seed-backup");
    const users = Object.fromEntries([..."abcdefgh"].map((name) => [name, { password: name }]));
    const settings = { "backup-to": target, "backup-delay": "200ms", "bcrypt-cost": 10 };
    const { cluster, member } = await siteOf(1, { keys: { "/color": "blue" }, users }, settings);
    await cluster.startAll();

    const files = () => readdirSync(target, { recursive: true, encoding: "utf8" });
    await eventually("the backup has started", () => files().some((name) => name.endsWith(".db")));
    await member.stop();
    assert.match((await utl("backups", `--from=${target}`)).stdout, /revisions 2 to/);
  });

  it("is an option of Etcd.start, and writes 10,000 keys in one revision", { timeout }, async () => {
    const seedFile = join(scratchDir("seed"), "a,b.json");
    writeFileSync(seedFile, inputOf(entries("/config/", 10_000, "v".repeat(100))));

    await using etcd = await Etcd.start({ memory: true, seedFile, memoryLimitBytes: "64MiB" });
    const { count, header } = JSON.parse(
      await new Ctl(`--endpoints=${etcd.endpoint}`).run("get / --prefix --limit=1 -w json"),
    );
    assert.deepEqual([count, header.revision], [10_000, 2]);
  });
});

describe("seed-file on a shared log", { skip: !postgresBinDir() && "needs PostgreSQL" }, () => {
  async function withDatabase(use: (url: string) => Promise<void>): Promise<void> {
    const database = await PostgresServer.start();
    await use(postgresUrl([database])).finally(() => database.kill());
  }

  it("seeds three members that start together", { timeout }, () =>
    withDatabase(async (url) =>
      assertSeedsTogether((await siteOf(3, content, { "shared-log": url })).cluster),
    ),
  );

  it("skips a restored log", { timeout }, () =>
    withDatabase(async (url) => {
      await utl("snapshot", "restore", await emptySnapshot(), `--shared-log=${url}`);
      const { cluster, member } = await siteOf(1, content, { "shared-log": url });
      await cluster.startMember(member);
      await assertIsNotSeeded(member);
    }),
  );
});
