/** Tests a member that has data and a setting that would prevent its bootstrap. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import type { CtlIo } from "../../../src/cmd/etcdctl/io.ts";
import { runCtl } from "../../../src/cmd/etcdctl/main.ts";
import { startFromSource } from "../../framework/source-server.ts";

it("a member with data starts despite ignored settings, and status lists them", {
  timeout: 60_000,
}, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-ignored-"));
  let server = await startFromSource({ dir, flags: [] });
  try {
    await server.stop();
    server = await startFromSource({ dir, flags: ["--proxy=on", "--discovery=http://127.0.0.1:1/token"] });

    let output = "";
    const write = (text: string) => {
      output += text;
    };
    const io: CtlIo = {
      out: write,
      err: write,
      readLine: async () => undefined,
      readAll: async () => Buffer.alloc(0),
      promptSecret: async () => "",
      spareMemory: async () => ({ bytes: () => 2 ** 40, makeRoom() {} }),
      env: {},
      isTerminal: false,
    };
    const args = ["status", "--wait=20s", "--endpoints", server.url];
    assert.equal(await runCtl(args, io, { showsExtensions: true }), 0, output);
    assert.match(output, /^Notice: \S+ ignores a setting: --discovery is not in etcd 3\.7/m);
  } finally {
    await server.stop();
    rmSync(dir, { recursive: true, force: true });
  }
});
