/** The `postgres` suite has the same checks for a shared log. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Cluster, flagsOf } from "../../framework/cluster/cluster.ts";
import { corruptRow, createRows, quarantinesOf, rowKinds } from "../../framework/corrupt-rows.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-corrupt-rows-"));
after(() => rmSync(dir, { recursive: true, force: true }));

it("a member with `auto` rejoins if any row that its start reads is corrupt", {
  timeout: 300_000,
}, async () => {
  await using cluster = await Cluster.create({ dir, size: 3 });
  const { members } = cluster;
  const flags = flagsOf(members, ["--initial-cluster-state=auto"]);
  for (const member of members) member.start(flags);
  await Promise.all(members.map((member) => member.ready()));

  const victim = members[0]!;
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
  }
});
