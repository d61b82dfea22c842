/**
 * Migrates data from a real etcd to the binary under test and back, for a single member and as a rolling
 * migration, and compares the state after each step.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import { fill, put, stateOf } from "./store-state.ts";

export interface MigrationSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

/** The directory and ports of a member that is restarted with either binary. */
interface MemberConfig {
  readonly dir: string;
  readonly clientPort: number;
  readonly peerPort: number;
  readonly flags?: readonly string[];
}

export async function migrationChecks({ binary, dir, report }: MigrationSuite): Promise<void> {
  const etcd = await tool("etcd");
  const etcdctl = await tool("etcdctl");
  const ctl = (server: ServerProcess) => new Ctl(etcdctl, `127.0.0.1:${server.clientPort}`);
  const member: MemberConfig = {
    dir: join(dir, "one"),
    clientPort: await freePort(),
    peerPort: await freePort(),
  };
  let state: unknown;

  await report.check("etclite starts on the data directory of a killed etcd", async () => {
    const etcdServer = await ServerProcess.ready({ binary: etcd, ...member });
    await fill(etcdServer, 1);
    state = await stateOf(ctl(etcdServer));
    const etclite = await exec(binary, [
      "utl",
      "import",
      `--from-etcd=${etcdServer.dataDir}`,
      `--data-dir=${dir}/no`,
    ]);
    assert.equal(etclite.status, 1);
    assert.match(etclite.stderr, /is in use: stop etcd first/);
    await etcdServer.kill();
    cpSync(join(member.dir, "data"), join(dir, "copy"), { recursive: true });
    const server = await ServerProcess.ready({ binary, ...member });
    assert.match(server.log(), /imported etcd data directory/);
    assert.deepEqual(await stateOf(ctl(server)), state);
    assert.ok(existsSync(join(server.dataDir, "member/snap/db.etcd")));
    await fill(server, 2);
    state = await stateOf(ctl(server));
    await server.kill();
  });

  await report.check("etcd starts on an exported data directory", async () => {
    const to = join(dir, "exported", "data");
    await mustExec(binary, ["utl", "export", `--to-etcd=${to}`, `--data-dir=${member.dir}/data`], {});
    const etcdServer = await ServerProcess.ready({ binary: etcd, ...member, dir: join(dir, "exported") });
    assert.deepEqual(await stateOf(ctl(etcdServer)), state);
    await fill(etcdServer, 3);
    await etcdServer.stop();
    const again = await ServerProcess.ready({ binary: etcd, ...member, dir: join(dir, "exported") });
    await again.stop();
  });

  await report.check("utl import leaves etcd's data directory unchanged", async () => {
    const to = join(dir, "imported", "data");
    const args = ["utl", "import", `--from-etcd=${dir}/copy`, `--data-dir=${to}`];
    await mustExec(binary, args, {});
    assert.ok(existsSync(join(dir, "copy/member/snap/db")));
    const server = await ServerProcess.ready({ binary, ...member, dir: join(dir, "imported") });
    await server.stop();
    const second = await exec(binary, args);
    assert.equal(second.status, 1);
    assert.match(second.stderr, /exists already/);
  });

  await report.check(
    "a three-member cluster migrates one member at a time, and back, while serving",
    () => migrateCluster({ binary, etcd, dir: join(dir, "three"), ctl }),
    180_000,
  );
}

interface ClusterMigration {
  readonly binary: string;
  readonly etcd: string;
  readonly dir: string;
  readonly ctl: (server: ServerProcess) => Ctl;
}

async function migrateCluster({ binary, etcd, dir, ctl }: ClusterMigration): Promise<void> {
  const ports = await Promise.all(Array.from({ length: 6 }, () => freePort()));
  const peer = (at: number) => `http://127.0.0.1:${ports[at + 3]}`;
  const initial = [0, 1, 2].map((at) => `m${at}=${peer(at)}`).join(",");
  const members = [0, 1, 2].map((at): MemberConfig => {
    mkdirSync(join(dir, `m${at}`), { recursive: true });
    const flags = [`--name=m${at}`, `--initial-cluster=${initial}`];
    return { dir: join(dir, `m${at}`), clientPort: ports[at]!, peerPort: ports[at + 3]!, flags };
  });
  const servers = await Promise.all(
    members.map((member) => ServerProcess.start({ binary: etcd, ...member })),
  );
  await Promise.all(servers.map((server) => server.ready()));
  await fill(servers[0]!, 4);
  const restart = async (
    at: number,
    serverBinary: string,
    between = () => Promise.resolve(),
  ): Promise<void> => {
    await servers[at]!.stop();
    await put(servers[(at + 1) % 3]!, `while ${at} moves`, serverBinary);
    await between();
    servers[at] = await ServerProcess.ready({ binary: serverBinary, ...members[at]! });
    await put(servers[at]!, `after ${at} moved`, serverBinary);
    await waitForSameState(servers, ctl);
  };
  for (const at of [0, 1, 2]) await restart(at, binary);
  await fill(servers[1]!, 5);
  for (const at of [0, 1, 2]) {
    const data = join(members[at]!.dir, "data");
    await restart(at, etcd, async () => {
      await mustExec(binary, ["utl", "export", `--to-etcd=${data}.back`, `--data-dir=${data}`], {});
      await mustExec("mv", [data, `${data}.etclite`], {});
      await mustExec("mv", [`${data}.back`, data], {});
    });
  }
  await Promise.all(servers.map((server) => server.stop()));
}

/** Waits until all members have the same state. */
async function waitForSameState(
  servers: readonly ServerProcess[],
  ctl: (server: ServerProcess) => Ctl,
): Promise<void> {
  const endMs = performance.now() + 20_000;
  for (;;) {
    const states = await Promise.all(servers.map((server) => stateOf(ctl(server))));
    const texts = new Set(states.map((state) => JSON.stringify(state)));
    if (texts.size === 1) return;
    assert.ok(
      performance.now() < endMs,
      `the members differ: ${[...texts].map((t) => t.slice(0, 300)).join("\n")}`,
    );
  }
}
