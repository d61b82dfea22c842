/** Members whose address has changed, and copies of a data directory, as real processes. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster, flagsOf, leaderOf } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { exec } from "../../framework/exec.ts";
import { freePort, freePortPair } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-addresses-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const slow = { timeout: 180_000 };
const patiently = { ...despiteErrors, timeoutMs: 90_000 };

async function startThree(name: string) {
  const cluster = await Cluster.create({ dir: join(dir, name), size: 0 });
  for (const member of ["one", "two", "three"]) await cluster.addMember(member);

  const members = [...cluster.members] as [ClusterMember, ClusterMember, ClusterMember];
  const flags = flagsOf(members);
  for (const member of members) member.start(flags);
  return { cluster, members, flags };
}

const haltsOf = (member: ClusterMember) => member.log().split("another process runs with its ID").length - 1;

it("a member that no peer reaches gives up leadership, so that leases can be renewed", slow, async () => {
  const { cluster, members, flags } = await startThree("moved");
  await using _ = cluster;
  const [one, two, moved] = members;
  await Promise.all(members.map((member) => member.ready()));

  const oldUrl = moved.peerUrl;
  await moved.stop();
  moved.peerPort = await freePort();
  moved.start(flags);
  await moved.ready();
  await eventually(
    "it names its address",
    () => moved.log().includes(`"peer-urls":["${oldUrl}"],"remedy"`),
    patiently,
  );

  const { header } = await moved.post<{ header: { member_id: string } }>("maintenance/status");
  const elect = async () => {
    const leader = await leaderOf([one, two]);
    return leader.post("maintenance/transfer-leadership", { targetID: header.member_id });
  };
  await eventually("it is elected", elect, patiently);

  await leaderOf([one, two]);
  assert.match(moved.log(), /no peer reaches the leader; transferring leadership/);
  const { ID } = await one.post<{ ID: string }>("lease/grant", { TTL: 600 });
  for (const member of members) {
    const { result } = await member.post<{ result: { TTL: string } }>("lease/keepalive", { ID });
    assert.equal(result.TTL, "600");
  }
});

it("a copy of a member halts while its original runs, and keeps its data", slow, async () => {
  const { cluster, members, flags } = await startThree("copied");
  await using _ = cluster;
  const [one, , original] = members;
  await Promise.all(members.map((member) => member.ready()));
  await original.stop();
  const copy = await cluster.addMember("copy");
  cpSync(original.dataDir, copy.dataDir, { recursive: true });

  original.start(flags);
  await original.ready();
  copy.start([...flags, "--name=three", `--initial-advertise-peer-urls=${original.peerUrl}`]);
  await eventually("the copy halts at its start", () => haltsOf(copy) === 1, patiently);
  assert.match(copy.log(), /etclite join --name NAME/);

  await original.stop();
  await copy.ready();
  const haltsBefore = haltsOf(copy);
  await copy.postPut("a", "1");

  original.start(flags);
  await eventually("the running copy halts", () => haltsOf(copy) > haltsBefore, patiently);
  await original.ready();
  await original.postPut("b", "2");
  const { count } = await one.post<{ count: string }>("kv/range", { key: btoa("a"), range_end: btoa("c") });
  assert.equal(count, "2");
  assert.equal(haltsOf(original), 0);
  assert.equal(await copy.stop(), 0);
});

it("leave removes a member only on its own host", slow, async () => {
  const { binary, leadingArgs = [] } = sourceCommand();
  const hostDir = (host: string) => join(dir, "hosts", host);
  const configOf = (host: string) => join(hostDir(host), "etclite.yml");
  const envOf = (host: string) => ({ ...cleanEnvironment(), XDG_CONFIG_HOME: `${hostDir(host)}.home` });
  const run = (host: string, args: string, input = "") =>
    exec(binary, [...leadingArgs, ...args.split(" ")], { input, env: envOf(host) });
  const configure = (host: string, args: string, input?: string) =>
    run(host, `${args} --config-file=${configOf(host)}`, input);

  const ports = { a: await freePortPair(), b: await freePortPair(), c: await freePortPair() };
  const listed = Object.entries(ports).map(([name, port]) => `${name}=127.0.0.1:${port}`);
  const { stdout: token } = await configure("a", `init --name=a ${listed.join(" ")}`);
  for (const host of ["b", "c"]) await configure(host, `join --name=${host}`, token);

  const servers = Object.entries(ports).map(([host, clientPort]) => {
    const options = { dir: hostDir(host), configFile: configOf(host), clientPort, peerPort: clientPort + 1 };
    return new ServerProcess({ binary, leadingArgs, ...options });
  });
  await using _ = {
    [Symbol.asyncDispose]: async () => void (await Promise.all(servers.map((server) => server.kill()))),
  };
  await eventually(
    "the cluster is healthy",
    async () => (await run("a", "ctl status")).status === 0,
    patiently,
  );
  const memberList = async () => (await run("a", "ctl member list")).stdout;

  /** Runs `leave` with an edited copy of the configuration of c. */
  async function leaveOnCopy(edit: (config: string) => string): Promise<string> {
    const config = readFileSync(configOf("c"), "utf8").replaceAll(hostDir("c"), hostDir("copy"));
    cpSync(join(hostDir("c"), "cluster-secret"), join(hostDir("copy"), "cluster-secret"));
    writeFileSync(configOf("copy"), edit(config));

    const { stderr } = await configure("copy", "leave");
    assert.equal(existsSync(configOf("copy")), false, stderr);
    return stderr;
  }

  // The member runs, but not behind the copy's listener.
  const listener = `listen-client-urls: https://0.0.0.0:${await freePort()}`;
  assert.match(
    await leaveOnCopy((config) => config.replace(/^listen-client-urls: .*/m, listener)),
    /etclite leave c/,
  );
  assert.match(await memberList(), /, c, /);

  // The command has the member's files but not its listener, as in a second container with the same volume.
  const ownConfig = readFileSync(configOf("c"), "utf8");
  writeFileSync(configOf("c"), ownConfig.replace(/^listen-client-urls: .*/m, listener));
  const beside = await configure("c", "leave");
  assert.notEqual(beside.status, 0, beside.stderr);
  assert.match(beside.stderr, /in its container/);
  assert.equal(existsSync(join(hostDir("c"), "cluster-secret")), true);
  writeFileSync(configOf("c"), ownConfig);

  // The member is stopped, and its address is another host's.
  await servers[2]!.kill();
  const id = /^(\w+), started, c,/m.exec(await memberList())![1];
  const foreignUrl = `https://192.0.2.1:${ports.c + 1}`;
  const moveTo = (url: string) =>
    eventually(
      "c has moved",
      async () => (await run("a", `ctl member update ${id} --peer-urls=${url}`)).status === 0,
      patiently,
    );
  await moveTo(foreignUrl);
  const advertised = `initial-advertise-peer-urls: ${foreignUrl}`;
  assert.match(
    await leaveOnCopy((config) => config.replace(/^initial-advertise-peer-urls: .*/m, advertised)),
    /etclite leave c/,
  );
  assert.match(await memberList(), /, c, /);

  await moveTo(`https://127.0.0.1:${ports.c + 1}`);
  assert.match((await configure("c", "leave")).stderr, /Removed c/);
  assert.match((await configure("b", "leave")).stderr, /Removed b/);
});
