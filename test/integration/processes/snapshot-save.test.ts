import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import {
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { encode } from "../../../src/codec/messages.ts";
import type { GrpcHandler } from "../../../src/transport/grpc.ts";
import { TestServer } from "../../../src/transport/testing/test-server.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { sourceCommand } from "../../framework/source-server.ts";
import { SecuredServer } from "../auth/secured-server.ts";

describe("snapshot save", () => {
  it("fails, and replaces nothing, if the destination is not a file", {
    skip: process.platform === "win32" && "needs mkfifo",
  }, async () => {
    const server = await SecuredServer.start();
    const cwd = mkdtempSync(join(tmpdir(), "etclite-snapshot-"));
    await mustExec("mkfifo", ["pipe"], { cwd });
    symlinkSync("/dev/stdout", join(cwd, "stdout"));
    symlinkSync(".", join(cwd, "share"));

    const { binary, leadingArgs = [] } = sourceCommand();
    const command = [binary, ...leadingArgs, "ctl", `--endpoints=${server.url}`, "snapshot", "save"];
    const save = (path: string) => exec("sh", ["-c", 'exec "$@" > output', "sh", ...command, path], { cwd });
    try {
      for (const path of ["-", "pipe", "stdout", "share"]) {
        const { status, stderr } = await save(path);
        assert.equal(status, 128, path);
        assert.match(stderr, /: name a (regular )?file/);
      }
      const files = readdirSync(cwd).filter((name) => lstatSync(join(cwd, name)).isFile());
      assert.deepEqual(files, ["output"]);

      assert.equal((await save("./-")).status, 0);
    } finally {
      await server.stop();
      rmSync(cwd, { recursive: true });
    }
  });

  it("keeps the previous file if its last write is short", {
    skip: process.platform === "win32" && "needs ulimit",
  }, async () => {
    const sectors = 4096;
    const database = Buffer.alloc(sectors * 512, "data");
    const blob = Buffer.concat([database, createHash("sha256").update(database).digest()]);
    // The limit is in sectors, so it can split the last write only if the checksum is not a message of its
    // own.
    const snapshot: GrpcHandler = {
      kind: "single",
      onRequest: (call) => call.respond(encode("SnapshotResponse", { blob })),
    };
    const server = await TestServer.start({
      routes: new Map([["/etcdserverpb.Maintenance/Snapshot", snapshot]]),
    });
    const dir = mkdtempSync(join(tmpdir(), "etclite-snapshot-"));
    const path = join(dir, "backup.db");
    const { binary, leadingArgs = [] } = sourceCommand();
    const command = [
      binary,
      ...leadingArgs,
      "ctl",
      "snapshot",
      "save",
      path,
      `--endpoints=127.0.0.1:${server.port}`,
    ];
    const saveWithin = (limit: number) =>
      exec("sh", ["-c", `trap "" XFSZ; ulimit -f ${limit}; exec "$@"`, "sh", ...command]);
    try {
      const complete = await saveWithin(sectors + 1);
      assert.equal(complete.status, 0, complete.stderr);
      assert.ok(readFileSync(path).equals(blob));
      writeFileSync(path, "previous");
      const short = await saveWithin(sectors);
      assert.equal(short.status, 5, short.stderr);
      assert.match(short.stderr, /EFBIG/);
      assert.deepEqual(readdirSync(dir), ["backup.db"]);
      assert.equal(readFileSync(path, "utf8"), "previous");
    } finally {
      await server.stop();
      rmSync(dir, { recursive: true });
    }
  });
});
