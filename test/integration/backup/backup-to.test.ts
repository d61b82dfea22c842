/**
 * Tests that a server with `--backup-to` backs up its writes across restarts and reports this in `endpoint
 * status`.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { readCatalog } from "../../../src/backup/catalog.ts";
import { DirectoryTarget } from "../../../src/backup/directory-target.ts";
import type { CtlIo } from "../../../src/cmd/etcdctl/io.ts";
import { runCtl } from "../../../src/cmd/etcdctl/main.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { startFromSource } from "../../framework/source-server.ts";
import { TestClient } from "../../framework/test-client.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-backup-to-"));
const targetDir = join(dir, "backup");
let server: ServerProcess | undefined;
after(async () => {
  await server?.stop();
  rmSync(dir, { recursive: true, force: true });
});

/** Runs a ctl command and returns its stderr, which carries the human-readable notes. */
async function ctl(showsExtensions: boolean, ...args: string[]): Promise<string> {
  let output = "";
  const io: CtlIo = {
    out: () => {},
    err: (text) => {
      output += text;
    },
    readLine: async () => undefined,
    readAll: async () => Buffer.alloc(0),
    promptSecret: async () => "",
    spareMemory: async () => ({ bytes: () => 2 ** 40, makeRoom() {} }),
    env: {},
    isTerminal: false,
  };
  assert.equal(await runCtl([...args, "--endpoints", server!.url], io, { showsExtensions }), 0, output);
  return output;
}

const flags = [`--backup-to=${targetDir}`, "--backup-delay=500ms"];

it("a server keeps its backup up to date across restarts", { timeout: 120_000 }, async () => {
  for (const key of ["a", "b", "c"]) {
    server = await startFromSource({ dir, flags });
    await ctl(true, "put", key, "x");
    await eventually("the backup contains the write", async () =>
      (await ctl(true, "endpoint", "status")).includes("The backup is up to date."),
    );
    assert.equal(await ctl(false, "endpoint", "status"), "");
    await server.stop();
  }
  const { timelines, histories } = await readCatalog(new DirectoryTarget(targetDir));
  assert.equal(timelines.size, 3);
  assert.deepEqual(
    histories.map(({ chains }) => chains.map(({ to }) => to.revision)),
    [[4]],
  );
});

it("a server that has lost its data directory restores that backup", { timeout: 120_000 }, async () => {
  rmSync(join(dir, "data"), { recursive: true });
  server = await startFromSource({ dir, flags: [...flags, "--recovery=automatic"] });
  const { rows, revision } = await new TestClient(server.url).readAll(0);
  assert.deepEqual([rows.map(({ key }) => key), revision], [["a", "b", "c"], 1_000_000_000_004]);
});
