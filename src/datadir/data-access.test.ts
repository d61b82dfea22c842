import assert from "node:assert/strict";
import { chmod, mkdir, mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { createLogger } from "../lib/logger.ts";
import { ensureAccessibleDir } from "./data-access.ts";

describe("the data directory", () => {
  let dir: string;
  const lines: string[] = [];
  const logger = createLogger({
    sink: { write: (line) => void lines.push(line) },
    wallMs: () => 0,
    level: "info",
    format: "json",
    caller: "test",
  });
  before(async () => {
    dir = await mkdtemp(join(tmpdir(), "data-access-"));
  });
  after(() => rm(dir, { recursive: true, force: true }));

  it("is created with owner-only permissions", async () => {
    const made = join(dir, "a", "b");
    await ensureAccessibleDir("data", made, logger);
    assert.equal((await stat(made)).mode & 0o777, 0o700);
    await ensureAccessibleDir("data", made, logger);
    assert.deepEqual(lines, []);
  });

  it("causes a warning if other users can read it", {
    skip: process.platform === "win32" && "needs POSIX permissions",
  }, async () => {
    const open = join(dir, "open");
    await ensureAccessibleDir("member", open, logger);
    await chmod(open, 0o750);
    await ensureAccessibleDir("member", open, logger);
    assert.equal(lines.length, 1);
    const { level, msg, error } = JSON.parse(lines[0]!);
    assert.deepEqual([level, msg], ["warn", "check file permission"]);
    assert.match(error, /exist, but the permission is "drwxr-x---"\. The recommended permission is/);
  });

  it("is rejected, naming the user, if it is not writable", {
    skip:
      (process.platform === "win32" || process.getuid?.() === 0) &&
      "needs POSIX permissions and a user other than root",
  }, async () => {
    const closed = join(dir, "closed");
    await mkdir(closed, { mode: 0o500 });
    await assert.rejects(ensureAccessibleDir("data", join(closed, "below"), logger), {
      message:
        `cannot access data directory: mkdir ${join(closed, "below")}: permission denied for user ${process.getuid?.()}; ` +
        `${closed} has mode 0500: grant access with chmod, or in the SELinux or AppArmor policy`,
    });
  });

  it("is rejected if it is a file", async () => {
    const file = join(dir, "file");
    await writeFile(file, "");
    await assert.rejects(ensureAccessibleDir("member", file, logger), {
      message: `cannot access member directory: open ${file}: not a directory`,
    });
    await assert.rejects(ensureAccessibleDir("data", join(file, "below"), logger), {
      message: `cannot access data directory: mkdir ${join(file, "below")}: not a directory`,
    });
  });
});
