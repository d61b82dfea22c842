/** A single host from `init`, with an audit log, an encrypted backup and a client certificate. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../src/client/entry/client.ts";
import { despiteErrors, eventually } from "../../src/lib/testing/eventually.ts";
import { connectTimeoutMs, type Host } from "./upgrade/host.ts";

const key = "greeting";
/** Large enough for the database's value file. */
const value = "hello".repeat(1_000);

const keyFileOf = (host: Host): string => join(host.dir, "backup.key");

/** Starts the host, and resolves once its backup has one key. */
export async function setUpEncryptedHost(host: Host, backupTo: string): Promise<void> {
  await host.init([host], `--backup-to=${backupTo}`);
  writeFileSync(keyFileOf(host), await host.printBackupKey(), { mode: 0o600 });
  host.configure({
    "backup-key-file": keyFileOf(host),
    "backup-delay": "1s",
    "audit-log": join(host.dir, "audit.log"),
  });

  host.start();
  await host.waitUntilHealthy();
  // The certificate never expires, because a fixture keeps it.
  await host.ctl("cert", "issue", "root", "--days=0");
  await host.ctl("put", key, value);
  await eventually(
    "the backup has the write",
    () => drill(host, backupTo, `--key-file=${keyFileOf(host)}`),
    despiteErrors,
  );
}

const drill = (host: Host, backupTo: string, ...flags: string[]): Promise<string> =>
  host.utl("drill", "--all", `--from=${backupTo}`, "--to-revision=2", ...flags);

/** Asserts that the installed version reads the backup with the host's key, and only with it. */
export async function assertReadsBackup(host: Host, backupTo: string): Promise<void> {
  await drill(host, backupTo, `--key-file=${keyFileOf(host)}`);
  await assert.rejects(drill(host, backupTo), /encrypted/);
}

export async function assertHasKey(host: Host): Promise<void> {
  assert.equal(await host.ctl("get", key, "--print-value-only"), value);
}

/** Asserts that the context, the secret, the audit log and the client certificate still work. */
export async function assertTakenOver(host: Host): Promise<void> {
  assert.match(await host.ctl("history", key), /root 127\.0\.0\.1:\d+/);

  const issued = (name: string) => join(host.dir, "root", name);
  const tls = { caFile: issued("ca.crt"), certFile: issued("root.crt"), keyFile: issued("root.key") };
  await using client = await connect({ endpoints: `https://${host.address}`, tls, connectTimeoutMs });
  assert.equal((await client.kv.get(key))?.value, value);
}
