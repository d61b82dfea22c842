/** Has one version read the files of another, and restores the fixtures that need PostgreSQL. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { PostgresServer } from "../../framework/postgres.ts";
import type { Build, Released } from "../../framework/released.ts";
import { runRestoreStep } from "../../framework/restore-procedure.ts";
import { assertHasKey, assertReadsBackup, assertTakenOver, setUpEncryptedHost } from "../encrypted-host.ts";
import { assertRestored, fixturesOf, recordedIn } from "../fixtures.ts";
import { Host } from "./host.ts";
import type { Upgrade } from "./upgrade.ts";

/** `reader` takes over a host that `writer` has set up: its settings, secret, certificates and audit log. */
export async function takeOverHost(writer: Build, reader: Build, dir: string): Promise<void> {
  await using host = await Host.create("n1", dir, writer);
  await setUpEncryptedHost(host, join(dir, "backup"));

  await host.switchTo(reader, "SIGTERM");
  await assertTakenOver(host);
  await assertReadsBackup(host, join(dir, "backup"));
}

/** `reader` rebuilds a lost cluster from nothing but the token and the encrypted backup of `writer`. */
export async function rebuildCluster(writer: Build, reader: Build, dir: string): Promise<void> {
  await using host = await Host.create("n1", dir, writer);
  await setUpEncryptedHost(host, join(dir, "backup"));

  const token = await host.printToken();
  await host.replace(reader, () => host.initFrom(token));
  await assertHasKey(host);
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
