import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";

const slow = { timeout: 120_000 };

describe("three members and a discovery service", () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-discovery-"));
  const members: ClusterMember[] = [];
  let service: ClusterMember;
  after(async () => {
    await Promise.all([service, ...members].map((member) => member?.kill()));
    rmSync(dir, { recursive: true, force: true });
  });

  const flags = () => [
    "--discovery-token=token",
    `--discovery-endpoints=${service.url}`,
    "--discovery-dial-timeout=30s",
  ];
  const another = (name: string) => ClusterMember.create(name, { dir });

  it("form a cluster", slow, async () => {
    service = (await Cluster.start({ dir, size: 1, flags: [] })).members[0]!;
    await service.postPut("/_etcd/registry/token/_config/size", "3");
    for (const name of ["one", "two", "three"]) members.push(await another(name));
    for (const member of members) member.start(flags());
    await Promise.all(members.map((member) => member.ready()));
    await members[0]!.postPut("a", "1");
    const list = await members[1]!.post<{ members: { name: string }[] }>("cluster/member/list");
    assert.deepEqual(list.members.map(({ name }) => name).sort(), ["one", "three", "two"]);
  });

  it("reject a fourth member", slow, async () => {
    const fourth = await another("four");
    fourth.start(flags());
    assert.equal(await fourth.exited, 1);
    assert.match(fourth.log(), /discovery: cluster is full/);
    assert.match(fourth.log(), /do not reuse discovery token/);
  });

  it("restart without the service once they have joined", slow, async () => {
    await service.stop();
    await Promise.all(members.map((member) => member.stop()));
    for (const member of members) member.start(flags());
    await Promise.all(members.map((member) => member.ready()));
  });
});
