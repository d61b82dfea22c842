/** Tests that deleting files from an encrypted backup does not give anonymous clients its data. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { generateKeyFile } from "../../../src/backup/keys.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-rolled-back-"));
const [target, keyFile] = [join(dir, "backup"), join(dir, "key")];
let server: ServerProcess | undefined;
after(async () => {
  await server?.stop();
  rmSync(dir, { recursive: true, force: true });
});

async function startEmpty(...extra: string[]): Promise<ServerProcess> {
  await server?.stop();
  rmSync(join(dir, "data"), { recursive: true, force: true });
  const backup = [`--backup-to=${target}`, `--backup-key-file=${keyFile}`, "--backup-delay=300ms"];
  const flags = [...backup, "--recovery=automatic", "--bcrypt-cost=4", ...extra];
  server = await ServerProcess.start({ dir, flags, ...sourceCommand() });
  return server;
}

const post = (path: string, body: object) =>
  fetch(`${server!.url}/v3/${path}`, { method: "POST", body: JSON.stringify(body) })
    .then((response) => response.text())
    .catch(() => "");
const [key, value] = [btoa("key"), btoa("secret")];
const files = () => readdirSync(target, { recursive: true, encoding: "utf8" });

async function assertHiddenUntil(what: string, isDone: (response: string) => boolean): Promise<void> {
  let isExposed = false;
  await eventually(what, async () => {
    const response = await post("kv/range", { key });
    isExposed ||= response.includes(value);
    return isExposed || isDone(response);
  });
  assert.equal(isExposed, false);
}

it("restores without authentication only if the cluster had none", { timeout: 240_000 }, async () => {
  mkdirSync(target);
  writeFileSync(keyFile, await generateKeyFile());
  await (await startEmpty()).ready();
  await post("kv/put", { key, value });
  const has = (pattern: RegExp) => files().some((name) => pattern.test(name));
  await eventually("revision 2 is uploaded", async () => has(/\.db$/) && has(/-0+2-\d+\.\w+$/));
  await (await startEmpty()).ready();
  assert.ok((await post("kv/range", { key })).includes(value));

  const early = files();
  await post("auth/user/add", { name: "root", password: "pw" });
  await post("auth/user/grant", { user: "root", role: "root" });
  await post("auth/enable", {});
  await eventually("the auth-off marker is revoked", async () => !has(/authentication-off/));
  await server!.stop();
  for (const name of files())
    if (!early.includes(name)) rmSync(join(target, name), { recursive: true, force: true });
  const { logFile } = await startEmpty();
  await assertHiddenUntil("the restore waits", () =>
    readFileSync(logFile, "utf8").includes("start with --enable-authorization"),
  );

  for (const flags of [["--enable-authorization"], []]) {
    await startEmpty(...flags);
    await assertHiddenUntil("a login is required", (response) => response.includes("user name is empty"));
    await eventually("the backup is current", async () => {
      const metrics = await (await fetch(`${server!.url}/metrics`)).text();
      return /^etclite_backup_waiting_entries 0$/m.test(metrics);
    });
  }
});
