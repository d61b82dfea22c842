import assert from "node:assert/strict";
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { listLogFiles } from "./rotated-files.ts";

describe("a log's rotated files", () => {
  let dir = "";
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "etclite-older-"));
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  /** Creates the files, oldest first, and returns those that belong to `audit.log`. */
  async function foundAmong(...names: string[]): Promise<string[]> {
    for (const [at, name] of names.entries()) {
      writeFileSync(join(dir, name), "");
      utimesSync(join(dir, name), 1_000 + at, 1_000 + at);
    }
    return (await listLogFiles(join(dir, "audit.log"))).map((path) => path.slice(dir.length + 1));
  }

  it("match the server's and logrotate's names and are sorted by mtime", async () => {
    const names = [
      "audit.log-20251201.gz",
      "audit-20251202.log.gz",
      "audit.log-2025120323",
      "audit.log.12.gz",
      "audit-2025-12-04T12-00-00.000.log",
      "audit.log.2",
      "audit.1.log",
      "audit.log",
    ];
    assert.deepEqual(await foundAmong(...names), names);
  });

  it("exclude files with similar names", async () => {
    const others = [
      "audit.log.old",
      "audit-2.log",
      "audit.log.1.bak",
      "audit.logs",
      "my-audit.log.1",
      "audit.1",
    ];
    assert.deepEqual(await foundAmong("audit.log", ...others), ["audit.log"]);
  });

  it("are listed once while being compressed", async () => {
    assert.deepEqual(await foundAmong("audit.log.1", "audit.log.1.gz", "audit.log"), [
      "audit.log.1",
      "audit.log",
    ]);
  });

  it("are returned without the current file if it does not exist yet", async () => {
    assert.deepEqual(await foundAmong("audit.log.1"), ["audit.log.1"]);
  });
});
