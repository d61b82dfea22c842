/** A single member without a backup, whose disk loses pages after a clean stop. */
import assert from "node:assert/strict";
import { cpSync, globSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, before, beforeEach, describe, it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import {
  corruptText,
  databaseOf,
  fillFile,
  removeSegments,
  replaceText,
  simulateReboot,
  zeroHeader,
  zeroLeaf,
  zeroPageAt,
} from "../../framework/corrupt-files.ts";
import { exec } from "../../framework/exec.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const options = { timeout: 180_000 };
const root = mkdtempSync(join(tmpdir(), "etclite-snapshot-base-"));
const image = join(root, "image");

/** The WAL has only the last key. */
const entries = [
  ...Array.from({ length: 100 }, (_, at) => [`key-${100 + at}`, `value-${100 + at}`.padEnd(200, ".")]),
  ["large", "large value".padEnd(20_000, ".")],
  ["last", "the last value"],
];

let cluster: Cluster;
let member: ClusterMember;
const database = () => databaseOf(member.dataDir);
const snapshot = () => join(member.dataDir, "member", "snap", "db");

function etclite(...args: string[]) {
  const { binary, leadingArgs = [] } = sourceCommand();
  return exec(binary, [...leadingArgs, ...args]);
}

const utl = (...args: string[]) => etclite("utl", ...args);

const repair = () => utl("repair", `--data-dir=${member.dataDir}`);

function loseValues(): void {
  zeroPageAt(database(), readFileSync(database()).indexOf("value-150"));
}

async function post(method: string, request: object) {
  const response = await fetch(`${member.url}/v3/kv/${method}`, {
    method: "POST",
    body: JSON.stringify(request),
  });
  const body = await response.json();
  assert.ok(response.ok, JSON.stringify(body));
  return body;
}

/** The first response that is no error must be right. */
async function assertServes(expected = entries): Promise<void> {
  let found: string[][] | undefined;
  const read = async () => {
    const { kvs = [] } = await post("range", { key: btoa("\0"), range_end: btoa("\0") });
    found = kvs.map(({ key, value }) => [atob(key), atob(value)]);
    return true;
  };
  await eventually("the member serves all keys", () => read().catch(() => false), { timeoutMs: 90_000 });
  assert.deepEqual(found, expected);
}

async function assertRepairIgnores(reason: RegExp): Promise<void> {
  const { status, stderr } = await repair();
  assert.equal(status, 1);
  assert.match(stderr, reason);
}

describe("the snapshot of a clean stop", { skip: process.platform === "win32" && "needs SIGTERM" }, () => {
  before(async () => {
    cluster = await Cluster.start({ dir: join(root, "cluster"), size: 1 });
    member = cluster.members[0]!;
    const putOf = ([key, value]) => ({ request_put: { key: btoa(key), value: btoa(value) } });
    await post("txn", { success: entries.slice(0, -1).map(putOf) });
    await member.stop();

    // The WAL of a restored member starts after its keys, as that of an old member does.
    const { name, dataDir, peerUrl } = member;
    const copy = join(root, "copy.db");
    cpSync(snapshot(), copy);
    rmSync(dataDir, { recursive: true });
    const identity = [`--name=${name}`, `--initial-cluster=${name}=${peerUrl}`];
    const flags = [`--data-dir=${dataDir}`, `--initial-advertise-peer-urls=${peerUrl}`, ...identity];
    assert.equal((await utl("snapshot", "restore", copy, ...flags)).status, 0);

    await cluster.startAll();
    await member.postPut("last", "the last value");
    await member.stop();
    cpSync(dataDir, image, { recursive: true });
  }, options);

  beforeEach(async () => {
    if (member.isUp) await member.kill();
    rmSync(member.dataDir, { recursive: true });
    cpSync(image, member.dataDir, { recursive: true });
    await simulateReboot(database());
  });

  after(async () => {
    await cluster.close();
    rmSync(root, { recursive: true, force: true });
  });

  const faults = {
    "a page of values": loseValues,
    "a page of the index": () => zeroLeaf(database(), "cur", "key-150"),
    "the first page": () => zeroHeader(database()),
    "the first page, and the store's ID": () => {
      zeroHeader(database());
      fillFile(join(dirname(dirname(database())), "id"), 0);
    },
    "the large values": () => fillFile(join(dirname(database()), "store.values"), 0),
    "the entire database": () => truncateSync(database(), 0),
  };

  for (const [lost, inject] of Object.entries(faults)) {
    it(`heals a member with the default settings that has lost ${lost}`, options, async () => {
      inject();
      await cluster.startMember(member);
      await assertServes();

      await member.postPut("later", "a later value");
      await member.stop();
      await cluster.startAll();
      await assertServes([...entries, ["later", "a later value"]]);
      assert.deepEqual(globSync(join(dirname(snapshot()), "lost-*")), []);
    });
  }

  it("lets `utl repair` keep every key", options, async () => {
    loseValues();
    const { stdout } = await repair();
    assert.match(stdout, /from the snapshot of the last stop and the WAL.*\nno data was lost/);

    await cluster.startAll();
    await assertServes();
  });

  it("is continued with the writes that the corrupt member has accepted since", options, async () => {
    corruptText(database(), "value-150");
    await cluster.startMember(member, "new", { recovery: "manual" });
    await member.ready();
    await member.postPut("later", "a later value");
    await member.stop();

    assert.match((await repair()).stdout, /no data was lost/);
    await cluster.startAll();
    await assertServes([...entries, ["later", "a later value"]]);
  });

  it("is no base if its checksum is wrong", options, async () => {
    zeroHeader(database());
    corruptText(snapshot(), "value-150");
    await assertRepairIgnores(/cannot repair/);
  });

  it("is no base if it is another store's", options, async () => {
    zeroHeader(database());
    const [, id] = /directory ID: (\w+)/.exec(readFileSync(snapshot(), "latin1"))!;
    replaceText(snapshot(), id, "0".repeat(id.length));
    await assertRepairIgnores(/cannot repair/);
  });

  it("is no base if its header belongs to other contents", options, async () => {
    zeroHeader(database());
    const [own, other] = [readFileSync(snapshot()), readFileSync(join(root, "copy.db"))];
    writeFileSync(snapshot(), Buffer.concat([own.subarray(0, 1536), other.subarray(1536)]));
    await assertRepairIgnores(/does not match its header/);
  });

  it("is no base without the WAL, and stops a repair that would lose its keys", options, async () => {
    loseValues();
    removeSegments(member.dataDir);
    await assertRepairIgnores(/would lose data.*etclite utl snapshot restore \S+member\/snap\/db --data-dir/);

    writeFileSync(snapshot(), "");
    assert.match((await repair()).stdout, /lost key/);
  });

  it("is no base if the WAL has another entry in its place", options, async () => {
    await cluster.startAll();
    await member.postPut("lost", "a value");
    await member.stop();
    const forked = readFileSync(snapshot());

    // Each start begins a new term, so these entries have later ones.
    rmSync(member.dataDir, { recursive: true });
    cpSync(image, member.dataDir, { recursive: true });
    for (let round = 0; round < 4; round++) {
      await cluster.startAll();
      await member.stop();
    }

    writeFileSync(snapshot(), forked);
    zeroHeader(database());
    await assertRepairIgnores(/which the WAL does not have/);
  });

  /** Leaves the member as before its last run, beside the snapshot of that run. */
  async function loseLastRun(): Promise<void> {
    await cluster.startAll();
    await member.postPut("owner", "lost");
    await member.postPut("only in the snapshot", "lost");
    await member.stop();
    const later = readFileSync(snapshot());

    rmSync(member.dataDir, { recursive: true });
    cpSync(image, member.dataDir, { recursive: true });
    writeFileSync(snapshot(), later);
  }

  it(
    "is no base once the member has reused the indexes and the term of its last writes",
    options,
    async () => {
      await loseLastRun();
      await cluster.startAll();
      for (const value of ["second", "third", "kept"]) await member.postPut("owner", value);
      assert.match(
        (await etclite("ctl", "status", `--endpoints=${member.url}`)).stdout,
        /has lost writes .*db\.ahead/,
      );
      await member.kill();

      zeroHeader(database());
      await assertRepairIgnores(/db\.ahead is an intact snapshot .* which the repair cannot use/);
    },
  );

  it("with lost writes does not hide the snapshot of a later stop", options, async () => {
    await loseLastRun();
    await cluster.startAll();
    await member.postPut("owner", "kept");
    await member.stop();

    zeroHeader(database());
    await cluster.startMember(member);
    await assertServes([...entries, ["owner", "kept"]]);
  });

  it("with lost writes is renamed before a corrupt tail is dropped", options, async () => {
    await loseLastRun();
    const segment = globSync(join(member.dataDir, "member", "wal", "**", "*.wal"))
      .sort()
      .at(-1);
    corruptText(segment, "the last value");
    await repair();
    assert.equal(globSync(join(dirname(snapshot()), "lost-*", "db.ahead")).length, 1);
  });

  it("stays where no repair deletes it if it has writes that the member lacks", options, async () => {
    await cluster.startAll();
    await member.postPut("later", "a later value");
    await member.stop();
    const later = readFileSync(snapshot());

    rmSync(member.dataDir, { recursive: true });
    cpSync(image, member.dataDir, { recursive: true });
    writeFileSync(snapshot(), later);
    for (let round = 0; round < 2; round++) {
      const { stdout, stderr } = await repair();
      assert.match(stdout, /no data was lost/);
      assert.match(stderr, /db\.ahead is an intact snapshot .* writes that the member had lost/);
    }

    const [kept] = globSync(join(dirname(snapshot()), "lost-*", "db.ahead"));
    assert.ok(readFileSync(kept!).equals(later));
  });
});
