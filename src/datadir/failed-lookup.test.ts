/**
 * A link to itself makes every call on its path fail, also for root. The `crash` suite injects other errors.
 */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { membersFileOf, readMembersRecord } from "../server/known-members.ts";
import { isEtcdMember, loneOccupantOf } from "./etcd-guard-file.ts";
import { hasEtcdWal, isSeparateDisk, resolveDataPaths } from "./layout.ts";
import { freeQuarantineName } from "./set-aside.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-lookup-"));
after(() => rmSync(root, { recursive: true, force: true }));

const ownerIn = (dir: string) => ({
  name: "a",
  clusterSecretFile: join(dir, "secret"),
  initialClusterToken: "t",
});
const segment = "0000000000000000-0000000000000000.wal";

/** The path that fails, and a question whose answer depends on it. */
const questions: Record<string, [path: string, ask: (dir: string) => Promise<unknown>]> = {
  "whether etcd's database exists": ["snap/db", isEtcdMember],
  "whether only the guard file is left": ["snap", loneOccupantOf],
  "whether a directory has segments": ["wal", (dir) => hasEtcdWal(join(dir, "wal"))],
  "whose segment it is": [segment, hasEtcdWal],
  "whether a directory has its own disk": ["member", (dir) => isSeparateDisk(join(dir, "member", "wal"))],
  "which layout a directory has": ["member", (dir) => resolveDataPaths(dir, join(dir, "wal"))],
  "which quarantine is free": ["stores", (dir) => freeQuarantineName([join(dir, "stores")], new Date())],
  "which peers a host knows": [
    basename(membersFileOf(ownerIn(root))),
    (dir) => readMembersRecord(ownerIn(dir)),
  ],
};

describe("a failed lookup", { skip: process.platform === "win32" && "needs symlinks" }, () => {
  for (const [name, [path, ask]] of Object.entries(questions)) {
    it(`does not decide ${name}`, async () => {
      const dir = mkdtempSync(join(root, "dir-"));
      await ask(dir);

      const link = join(dir, path);
      mkdirSync(dirname(link), { recursive: true });
      symlinkSync(link, link);
      await assert.rejects(ask(dir), (error: Error) => error.message.includes(link));
    });
  }
});
