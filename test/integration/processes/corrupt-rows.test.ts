/** The `postgres` suite has the same checks for a shared log. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Cluster, flagsOf } from "../../framework/cluster/cluster.ts";
import { databaseOf, zeroHeader } from "../../framework/corrupt-files.ts";
import { corruptRow, createRows, quarantinesOf, rowKinds } from "../../framework/corrupt-rows.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-corrupt-rows-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a member with `auto` takes a base, and keeps its ID, if any row that its start reads is corrupt", {
  timeout: 300_000,
}, async () => {
  await using cluster = await Cluster.create({ dir, size: 3 });
  const { members } = cluster;
  const flags = flagsOf(members, ["--initial-cluster-state=auto"]);
  for (const member of members) member.start(flags);
  await Promise.all(members.map((member) => member.ready()));

  const victim = members[0]!;
  const { memberId } = await victim.client.status();
  await createRows(victim.client);
  for (const kind of rowKinds) {
    await victim.client.put(kind, "written before");
    await victim.stop();
    for (const old of quarantinesOf(victim)) rmSync(old, { recursive: true });
    await corruptRow(victim.dataDir, kind);

    victim.start(flags);
    await victim.ready();
    assert.equal(await victim.client.get(kind), "written before");
    assert.equal(quarantinesOf(victim).length, 1, kind);
    assert.equal((await victim.client.status()).memberId, memberId, kind);
  }
});

it("a member without `auto` heals a torn database from a peer's, and keeps its ID", {
  timeout: 300_000,
}, async () => {
  await using cluster = await Cluster.start({ dir: join(dir, "static"), size: 3, flags: [] });
  const { members } = cluster;
  const idsOf = async () => (await members[0]!.client.memberList()).map(({ id }) => id);
  const ids = await idsOf();

  // The first member of a cluster that has grown lists only itself.
  const [first, second] = [members[0]!, members[1]!];
  for (const [victim, listed] of [
    [second, members],
    [first, [first]],
  ] as const) {
    await victim.postPut(victim.name, "written before");
    await victim.stop();
    zeroHeader(databaseOf(victim.dataDir));

    victim.start(flagsOf(listed));
    await victim.ready();
    assert.equal(await victim.client.get(victim.name), "written before");
    assert.match(victim.log(), /"repaired the database".*"base":"the database of /);
    assert.doesNotMatch(victim.log(), /has lost the end of its/);
    assert.deepEqual(await idsOf(), ids);
  }
});
