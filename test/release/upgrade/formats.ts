/** The formats that ../fixtures.test.ts cannot test, because they contain keys or need PostgreSQL. */
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/entry/client.ts";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { mustExec } from "../../framework/exec.ts";
import { PostgresServer } from "../../framework/postgres.ts";
import type { Build, Released } from "../../framework/released.ts";
import { runRestoreStep } from "../../framework/restore-procedure.ts";
import { assertRestored, fixturesOf, recordedIn } from "../fixtures.ts";
import { Host } from "./host.ts";
import type { Upgrade } from "./upgrade.ts";

const key = "greeting";
/** Large enough for the database's value file. */
const value = "hello".repeat(1_000);

/** Sets up a single host with `init`, an audit log and an encrypted backup, and writes `key`. */
async function setUp(host: Host, backupTo: string): Promise<void> {
  await host.init([host], `--backup-to=${backupTo}`);
  const keyFile = join(host.dir, "backup.key");
  writeFileSync(keyFile, await host.printBackupKey(), { mode: 0o600 });
  host.configure({
    "backup-key-file": keyFile,
    "backup-delay": "1s",
    "audit-log": join(host.dir, "audit.log"),
  });

  host.start();
  await host.waitUntilHealthy();
  await host.ctl("put", key, value);
}

/** `reader` takes over a host that `writer` has set up: its settings, secret, certificates and audit log. */
export async function takeOverHost(writer: Build, reader: Build, dir: string): Promise<void> {
  await using host = await Host.create("n1", dir, writer);
  await setUp(host, join(dir, "backup"));
  await host.ctl("cert", "issue", "root");

  await host.switchTo(reader, "SIGTERM");
  assert.match(await host.ctl("history", key), /root 127\.0\.0\.1:\d+/);

  const issued = (name: string) => join(host.dir, "root", name);
  const tls = { caFile: issued("ca.crt"), certFile: issued("root.crt"), keyFile: issued("root.key") };
  await using client = await connect({ endpoints: `https://${host.address}`, tls });
  assert.equal((await client.kv.get(key))?.value, value);
}

/** `reader` rebuilds a lost cluster from nothing but the token and the encrypted backup of `writer`. */
export async function rebuildCluster(writer: Build, reader: Build, dir: string): Promise<void> {
  await using host = await Host.create("n1", dir, writer);
  const backupTo = join(dir, "backup");
  await setUp(host, backupTo);

  const drill = ["utl", "drill", "--all", `--from=${backupTo}`, "--to-revision=2"];
  const drillWithKey = () =>
    mustExec(reader.binary, [...drill, `--key-file=${join(host.dir, "backup.key")}`]);
  await eventually("the backup has the write", drillWithKey, despiteErrors);
  await assert.rejects(mustExec(reader.binary, drill), /encrypted/);

  const token = await host.printToken();
  await host.replace(reader, () => host.initFrom(token));
  assert.equal(await host.ctl("get", key, "--print-value-only"), value);
}

/** Restores the fixture's dump as the guide does, and starts a member of the current version on it. */
export async function restoreSharedLog(version: Released, { current, dir }: Upgrade): Promise<void> {
  const server = await PostgresServer.start();
  try {
    const { binary } = current;
    copyFileSync(join(fixturesOf(version), "shared-log.dump"), join(dir, "etclite.dump"));
    for (const step of ["pg_restore", "utl mark-restored"] as const)
      await runRestoreStep(step, { server, schema: "etclite", binary, dir });

    await using cluster = await Cluster.create({ binary, dir, size: 1 });
    const member = cluster.members[0]!;
    await cluster.startMember(member, "existing", { "shared-log": server.url() });
    await member.ready();
    await assertRestored(member.client, recordedIn(version, "shared-log"));
  } finally {
    await server.kill();
  }
}
