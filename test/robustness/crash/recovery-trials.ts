/**
 * Builds every cell of the tables in src/datadir/DESIGN.md on the binary, takes the documented way
 * out, and counts the keys.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { ClusterMember, Settings } from "../../framework/cluster/member.ts";
import { segmentsOf } from "../../framework/corrupt-files.ts";
import type { Report } from "../../framework/report.ts";
import {
  applyFaults,
  Copies,
  type CopiesOptions,
  countKeys,
  type DatabaseState,
  keyCounts,
  post,
  put,
  replace,
  type WalState,
} from "./recovery-copies.ts";

/**
 * The way out, and the keys that a single member has afterwards. `continue`: it starts with a warning.
 * `repair`: it repairs itself, unless `recovery` is `manual`. `repair, loss`: the repair must report a loss.
 * `truncate`: the same with `manual`, and otherwise it drops the corrupt tail by itself.
 * `restore`: start and repair both fail, and name the backup.
 */
type SingleOutcome = readonly [
  way: "start" | "continue" | "repair" | "repair, loss" | "truncate" | "restore",
  keys: number,
];
type Table<Cell> = Readonly<Record<WalState, Readonly<Record<DatabaseState, Cell>>>>;

const { behind, short, corrupt, all } = keyCounts;
const lostKey = ["repair, loss", all - 1] as const;
const restore = ["restore", 0] as const;

const single: Table<SingleOutcome> = {
  intact: {
    intact: ["start", all],
    behind: ["start", all],
    corrupt: ["repair", all],
    missing: ["start", all],
  },
  short: {
    intact: ["continue", all],
    behind: ["start", short],
    corrupt: ["repair", all],
    missing: ["start", short],
  },
  corrupt: {
    intact: ["start", all],
    behind: ["truncate", corrupt],
    corrupt: ["repair", all],
    missing: ["truncate", corrupt],
  },
  missing: {
    intact: ["continue", all],
    behind: ["continue", behind],
    corrupt: lostKey,
    missing: ["start", 0],
  },
};
const trimmedRow = { behind: ["repair, loss", behind], corrupt: lostKey, missing: restore } as const;
const singleTrimmed: Table<SingleOutcome> = {
  intact: { ...single.intact, ...trimmedRow },
  short: { ...single.short, ...trimmedRow },
  corrupt: { ...single.corrupt, ...trimmedRow },
  missing: single.missing,
};

const cellsOf = <Cell>(table: Table<Cell>) =>
  Object.entries(table).flatMap(([wal, row]) =>
    Object.entries(row).map(
      ([database, cell]) => [wal as WalState, database as DatabaseState, cell] as const,
    ),
  );

type Options = Pick<CopiesOptions, "binary" | "dir">;
type Check = (name: string, run: (copies: Copies, first: ClusterMember) => Promise<void>) => Promise<void>;

export async function recoveryTrials(report: Report, options: Options): Promise<void> {
  const group = async (
    title: string,
    more: Omit<CopiesOptions, keyof Options>,
    run: (check: Check) => Promise<void>,
  ) => {
    const dir = join(options.dir, title.replaceAll(/\W+/g, "-"));
    const copies = await Copies.prepare({ binary: options.binary, ...more, dir });
    await run(async (name, check) => {
      await copies.reset();
      await report.check(`${title}: ${name}`, () => check(copies, copies.cluster.members[0]!), 90_000);
    });
    await copies.cluster.close();
    rmSync(dir, { recursive: true });
  };
  await group("single", { size: 1 }, async (check) => {
    await singleCells(check, single);
    await singleEntryPoints(check);
  });
  await group("single, trimmed", { size: 1, isTrimmed: true }, (check) => singleCells(check, singleTrimmed));
  for (const isAuto of [false, true]) {
    const settings = isAuto ? { "initial-cluster-state": "auto" } : {};
    const title = isAuto ? "auto cluster" : "cluster";
    await group(title, { size: 3, settings }, async (check) => {
      await clusterCells(check, { isAuto, isTrimmed: false });
      await clusterLosses(check);
    });
    await group(`${title}, trimmed`, { size: 3, settings, isTrimmed: true }, (check) =>
      clusterCells(check, { isAuto, isTrimmed: true }),
    );
  }
}

function utl({ binary }: ClusterMember, ...args: string[]) {
  const { status, stdout, stderr } = spawnSync(binary!, ["utl", ...args], { encoding: "utf8" });
  return { isOk: status === 0, text: stdout + stderr };
}

/** Starts a member, and returns the number of its keys. Undefined if it exits or reports corruption. */
async function tryStart(
  { cluster }: Copies,
  member: ClusterMember,
  settings = {},
): Promise<number | undefined> {
  await cluster.startMember(member, "new", settings);
  let keys: number | undefined;
  const hasOutcome = async () => {
    keys = await countKeys(member).catch((error: Error) => {
      if (error instanceof assert.AssertionError) throw error;
      return /corrupt/.test(error.message) ? -1 : undefined;
    });
    return keys !== undefined || !member.isUp;
  };
  await eventually(`${member.name} serves or fails`, hasOutcome, { timeoutMs: 30_000 });
  return keys === -1 ? undefined : keys;
}

async function metric(member: ClusterMember, name: string): Promise<number> {
  const text = await (await fetch(`${member.url}/metrics`)).text();
  return Number(new RegExp(`^${name} (.*)$`, "m").exec(text)![1]);
}

/** Checks the advice of a member that could not start, and the result of `utl repair`. */
async function checkRepair(member: ClusterMember, way: SingleOutcome[0]): Promise<void> {
  const isRepairable = way !== "restore";
  await member.server!.logged(isRepairable ? /utl repair/ : /restore a backup/);
  await member.kill();

  const { isOk, text } = utl(member, "repair", "--data-dir", member.dataDir);
  assert.equal(isOk, isRepairable, text);
  if (isRepairable) assert.match(text, way === "repair" ? /^no data was lost/m : /^lost (key|writes)/m);
  else assert.match(text, /restore a snapshot or a backup/i);
}

const manual = { recovery: "manual" };

async function singleCells(check: Check, table: Table<SingleOutcome>): Promise<void> {
  for (const [wal, database, [way, keys]] of cellsOf(table)) {
    const cell = `WAL ${wal}, database ${database}`;
    const healsItself = way === "repair" || way === "truncate";
    const settings = healsItself ? manual : {};
    await check(`${cell}: ${way}, ${keys} keys`, async (copies, member) => {
      applyFaults(member, wal, database);
      const found = await tryStart(copies, member, settings);
      if (way === "start" || way === "continue") {
        assert.equal(found, keys, member.server!.logTail());
        assert.equal(await metric(member, "etclite_wal_losses_total"), way === "start" ? 0 : 1);
      } else {
        assert.equal(found, undefined);
        await checkRepair(member, way);
        if (way === "restore") return;
        assert.equal(await tryStart(copies, member), keys);
      }
      await checkIntact(copies, member, keys);
    });
    if (!healsItself) continue;

    await check(`${cell}: repairs itself, ${keys} keys`, async (copies, member) => {
      applyFaults(member, wal, database);
      await copies.startAll();
      await assertHealed(copies, keys);
      await checkIntact(copies, member, keys);
    });
  }
}

/** Checks that a running single member survives a write and a kill, and then passes `utl check`. */
async function checkIntact(copies: Copies, member: ClusterMember, keys: number): Promise<void> {
  await put(member, "later");
  await member.kill();
  assert.equal(await tryStart(copies, member), keys);

  await member.server!.stop();
  const { isOk, text } = utl(member, "check", "--data-dir", member.dataDir);
  assert.ok(isOk, text);
}

/** Returns the first response after the creation of a watcher. */
async function watchFrom(member: ClusterMember, revision: number) {
  const body = JSON.stringify({
    create_request: { key: btoa("k"), range_end: btoa("m"), start_revision: revision },
  });
  const response = await fetch(`${member.url}/v3/watch`, {
    method: "POST",
    body,
    signal: AbortSignal.timeout(10_000),
  });
  let text = "";
  for await (const chunk of response.body!) {
    text += Buffer.from(chunk);
    if (text.split("\n").length > 2) break;
  }
  return JSON.parse(text.split("\n")[1]!).result;
}

async function singleEntryPoints(check: Check): Promise<void> {
  for (const wal of ["short", "corrupt", "missing"] as const) {
    await check(`WAL ${wal}: repair keeps every key`, async (copies, member) => {
      applyFaults(member, wal, "intact");
      const { text } = utl(member, "repair", "--data-dir", member.dataDir);
      assert.match(text, /before: 21, recovered: 21/);
      assert.match(text, wal === "corrupt" ? /no data was lost/ : /lost writes, if any, after revision 21/);
      assert.equal(await tryStart(copies, member), all);
    });
    await check(`WAL ${wal}: --force-new-cluster keeps every key`, async (copies, member) => {
      applyFaults(member, wal, "intact");
      assert.equal(await tryStart(copies, member, { "force-new-cluster": true }), all);
    });
    await check(`WAL ${wal}: export keeps every key`, async (copies, member) => {
      applyFaults(member, wal, "intact");
      const to = `${member.dataDir}.etcd-${wal}`;
      const { isOk, text } = utl(member, "export", "--data-dir", member.dataDir, "--to-etcd", to);
      assert.ok(isOk, text);
      assert.equal(await tryStart(copies, member, { "data-dir": to }), all);
    });
  }
  await check("an empty segment file keeps the member's ID", async (copies, member) => {
    await tryStart(copies, member);
    const before = await post(member, "kv/range", { key: btoa("k") });
    await member.kill();
    truncateSync(segmentsOf(member.dataDir)[0]!);
    assert.equal(await tryStart(copies, member), all);
    const ids = ({ header }: typeof before) => ({ ...header, revision: 0, raft_term: 0 });
    assert.deepEqual(ids(await post(member, "kv/range", { key: btoa("k") })), ids(before));
  });
  await check("a missing WAL directory needs --force-new-cluster", async (copies, member) => {
    rmSync(join(member.dataDir, "member", "wal"), { recursive: true });
    assert.equal(await tryStart(copies, member), undefined);
    assert.match(member.server!.log(), /--force-new-cluster/);
    assert.equal(await tryStart(copies, member, { "force-new-cluster": true }), all);
  });
  await check("a learner follows its only voter past a loss", async (copies, member) => {
    const { cluster } = copies;
    const learner = await cluster.newMember();
    await tryStart(copies, member);
    await member.client.memberAdd(learner.peerUrl, true);
    learner.startFromFile(`${cluster.initialCluster},${learner.name}=${learner.peerUrl}`, "existing");
    const hasKey = (key: string) => () =>
      post(learner, "kv/range", { key: btoa(key), serializable: true }).then(
        ({ kvs }) => kvs !== undefined,
        () => false,
      );
    await eventually("the learner has the keys", hasKey("k20"));
    // A second loss follows the first one's jump.
    for (const key of ["first", "second"]) {
      await member.server!.stop();
      applyFaults(member, "short", "intact");
      assert.equal(await tryStart(copies, member), all);
      await put(member, key);
      await eventually(`the learner has the key ${key}`, hasKey(key));
    }
    await Promise.all([learner.kill(), member.server!.stop()]);
    const { isOk, text } = utl(member, "check", "--data-dir", member.dataDir);
    assert.ok(isOk, text);
  });
  await check("no revision is used twice, and the backup continues", continuesAfterLoss);
}

async function continuesAfterLoss(copies: Copies, member: ClusterMember): Promise<void> {
  const backup = `${member.dataDir}.backup`;
  const settings = { "backup-to": backup, "backup-delay": "100ms" };
  const writeAndStop = async (key: string) => {
    await eventually(
      "a backup",
      async () => (await metric(member, "etclite_backup_newest_timestamp_seconds")) > 0,
    );
    const revision = Number((await put(member, key)).header.revision);
    await member.server!.stop();
    return revision;
  };
  await tryStart(copies, member, settings);
  const lostRevision = await writeAndStop("lost");
  replace(member, "member/snap/etclite/store", all);
  applyFaults(member, "short", "intact");
  await copies.cluster.startMember(member, "new", { ...settings, ...manual });
  await member.server!.logged(/any writes after revision 21 are lost/);
  await member.server!.logged(/the backup has writes that .* lacks.*utl keep-data/);
  await member.kill();
  assert.equal(await tryStart(copies, member, { ...settings, recovery: "off" }), all);
  const revision = await writeAndStop("later");
  assert.ok(revision > lostRevision);

  await tryStart(copies, member);
  assert.equal(await countKeys(member, 1 + behind), behind);
  assert.equal((await watchFrom(member, lostRevision)).events[0].kv.key, btoa("later"));
  assert.equal((await watchFrom(member, lostRevision + 1)).compact_revision, String(revision - 1));
  await member.server!.stop();
  for (const [key, flags] of [
    ["later", []],
    ["lost", [`--to-revision=${lostRevision}`]],
  ] as const) {
    const to = `${member.dataDir}.${key}`;
    const { isOk, text } = utl(member, "restore", "--from", backup, "--data-dir", to, ...flags);
    assert.ok(isOk, text);
    await tryStart(copies, member, { "data-dir": to });
    const { kvs } = await post(member, "kv/range", { key: btoa("l"), range_end: btoa("m") });
    assert.deepEqual(
      kvs!.map((kv) => atob(kv.key)),
      [key],
    );
    await member.kill();
  }
}

/** Waits until every member has `keys` keys, is a voter, and accepts writes. */
async function assertHealed({ cluster }: Copies, keys: number): Promise<void> {
  for (const member of cluster.members) {
    const isHealed = async () =>
      (await countKeys(member)) === keys &&
      !(await member.client.status()).isLearner &&
      (await metric(member, "etclite_raft_recovering")) === 0 &&
      (await put(member, "later")) !== undefined;
    await eventually(`${member.name} has ${keys} keys`, () => isHealed().catch(() => false), {
      timeoutMs: 40_000,
    }).catch((error) => {
      throw new Error(`${error.message}\n${member.server!.logTail()}`);
    });
  }
}

async function clusterCells(
  check: Check,
  { isAuto, isTrimmed }: { isAuto: boolean; isTrimmed: boolean },
): Promise<void> {
  for (const [wal, database] of cellsOf(single)) {
    const hasGap = isTrimmed && (database === "behind" || database === "missing");
    if (isTrimmed && (!hasGap || wal === "missing")) continue;

    const cell = { wal, database, isAuto, isReplaced: wal === "missing", settings: {} };
    await checkClusterCell(check, cell, hasGap || database === "corrupt");
  }
}

/** Without a WAL, no base fits. With `manual`, an operator replaces a member that needs one. */
async function checkClusterCell(check: Check, cell: ClusterCell, needsBase: boolean): Promise<void> {
  const name = `WAL ${cell.wal}, database ${cell.database}`;
  if (cell.isReplaced) return check(`${name}: replaced`, (copies) => clusterCell(copies, cell));

  await check(`${name}: ${needsBase ? "takes a base" : "catches up"}`, (copies) => clusterCell(copies, cell));
  if (!needsBase || cell.isAuto) return;

  const byOperator = { ...cell, isReplaced: true, settings: manual };
  await check(`${name}, manual: replaced`, (copies) => clusterCell(copies, byOperator));
}

interface ClusterCell {
  readonly wal: WalState;
  readonly database: DatabaseState;
  readonly isAuto: boolean;
  /** Whether the member gets a new ID: by itself with `auto`, and otherwise from an operator. */
  readonly isReplaced: boolean;
  readonly settings: Settings;
}

async function clusterCell(copies: Copies, cell: ClusterCell): Promise<void> {
  const { cluster } = copies;
  const [member, peer] = [cluster.members[0]!, cluster.members[1]!];
  const idOf = async () => (await peer.client.memberList()).find(({ name }) => name === member.name)!.id;

  applyFaults(member, cell.wal, cell.database);
  await copies.startAll(cluster.members.slice(1));
  await cluster.ready();
  const id = await idOf();

  if (cell.isReplaced && !cell.isAuto) {
    assert.equal(await tryStart(copies, member, cell.settings), undefined);
    await member.kill();
    await cluster.ready();
    await peer.client.memberRemove(id);
    await peer.client.memberAdd(member.peerUrl, false);
    rmSync(member.dataDir, { recursive: true });
  }

  await cluster.startMember(member, "existing");
  await assertHealed(copies, all);
  assert.equal((await idOf()) !== id, cell.isReplaced);
}

const statusOf = async ({ url }: ClusterMember) => (await ctl([`--endpoints=${url}`, "status"])).out;

async function clusterLosses(check: Check): Promise<void> {
  await check("a member with a short WAL and a lagging one elect no leader", async (copies, member) => {
    const [, lagging, intact] = copies.cluster.members;
    replace(member, "member/wal", behind);
    replace(member, "member/snap/etclite/store", short);
    replace(lagging!, "", short);
    await copies.startAll([member, lagging!]);
    // The two would have a leader after one or two campaigns.
    await lagging!.server!.logged(/(is starting a new election[\s\S]*){6}/);
    assert.equal((await statusOf(lagging!)).match(/: has no leader/g)?.length, 2);
    await copies.startAll([intact!]);
    await assertHealed(copies, all);
  });
  await check(
    "a member with a short WAL names the voter that is gone, and the way out",
    async (copies, member) => {
      const intact = copies.cluster.members[1]!;
      applyFaults(member, "short", "intact");
      await copies.startAll([member, intact]);
      const namesWayOut = () => /waits for member \w+".*--force-new-cluster/.test(member.server!.log());
      await eventually("the way out is logged", namesWayOut, { timeoutMs: 30_000 });
      assert.match(await statusOf(member), /lost the end of its WAL/);
      await copies.cluster.close();
      assert.equal(await tryStart(copies, intact, { "force-new-cluster": true }), all);
      await put(intact, "later");
    },
  );
  for (const databases of [
    [short, all, short],
    [short, short, short],
  ]) {
    await check(
      `all members lose their tails, and their databases have ${databases} keys`,
      async (copies) => {
        for (const [at, member] of copies.cluster.members.entries()) {
          replace(member, "member/wal", behind);
          replace(member, "member/snap/etclite/store", databases[at]!);
        }
        await copies.startAll();
        await assertHealed(copies, Math.max(...databases));
        const logs = copies.cluster.members.map(({ server }) => server!.log());
        assert.match(logs.join(), /their revisions will be used again/);
      },
    );
  }
  await check("only the leader knows that a member has lost writes", async (copies) => {
    await copies.startAll();
    await assertHealed(copies, all);
    const leader = await copies.cluster.waitForLeader();
    const member = copies.cluster.members.find((one) => one !== leader)!;
    await member.kill();
    replace(member, "", short);
    await copies.startAll([member]);
    await assertHealed(copies, all);
    assert.equal(await metric(member, "etclite_wal_losses_total"), 1);
  });
  await check("a member that its peers outvoted keeps its later writes", async (copies, member) => {
    // Entries of one term and index cannot be distinguished, and peers that have lost elections repeat their
    // terms. Their leader therefore needs a later term than any that the member has seen, and a shorter log.
    await copies.startAll();
    await assertHealed(copies, all);
    let revision = "";
    for (let count = 0; count < 50; count++) ({ revision } = (await put(member, "later")).header);
    await member.server!.stop();
    const terms = [...member.server!.log().matchAll(/ at term (\d+)/g)].map(([, term]) => Number(term));

    const peers = copies.cluster.members.slice(1);
    for (const peer of peers) await peer.kill();
    for (const peer of peers) replace(peer, "", short);
    for (let term = 0; term <= Math.max(...terms);) {
      for (const peer of peers) await peer.kill();
      await copies.startAll(peers);
      await copies.cluster.ready();
      term = Number((await peers[0]!.client.status()).raftTerm);
    }

    await copies.startAll([member]);
    await member.server!.logged(
      new RegExp(`a majority has lost writes that this member has, up to revision ${revision}`),
    );
    await copies.cluster.close();
    assert.ok(
      readdirSync(join(member.dataDir, "member", "snap", "etclite")).some((name) =>
        /^(store$|lost-)/.test(name),
      ),
    );
  });
  for (const wal of ["short", "missing"] as const) {
    await check(
      `WAL ${wal} on the last member: export fails, --force-new-cluster keeps every key`,
      async (copies, member) => {
        applyFaults(member, wal, "intact");
        const { text } = utl(
          member,
          "export",
          "--data-dir",
          member.dataDir,
          "--to-etcd",
          `${member.dataDir}.etcd-${wal}`,
        );
        assert.match(text, /--force-new-cluster/);
        assert.equal(await tryStart(copies, member, { "force-new-cluster": true }), all);
        await put(member, "later");
      },
    );
  }
}
