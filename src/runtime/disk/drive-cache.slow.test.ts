import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { flushDriveCache, flushesDriveCache } from "./drive-cache.ts";
import { loadFullSync } from "./full-sync.ts";

const run = promisify(execFile);
const isBun = "bun" in process.versions;

/**
 * Records each call with the file's name and size, and then fails once with FAIL_WITH. A call for `stalled`
 * waits for the file `segment`.
 */
const standIn = String.raw`
#include <errno.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int *__error(void) { return &errno; }

int fcntl(int fd, int command) {
  static int has_failed;
  char link[64], path[4096] = "";
  struct stat file;
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  if (readlink(link, path, sizeof path - 1) < 0 || fstat(fd, &file) < 0) return -1;

  const char *name = basename(path);
  while (strcmp(name, "stalled") == 0 && system("grep -qs 'acknowledged segment' calls") != 0) usleep(10000);

  FILE *calls = fopen("calls", "a");
  if (S_ISDIR(file.st_mode)) fprintf(calls, "fcntl %d on a directory\n", command);
  else fprintf(calls, "fcntl %d on %s of %ld bytes\n", command, name, (long)file.st_size);
  fclose(calls);

  if (has_failed++ || atoi(getenv("FAIL_WITH")) == 0) return 0;
  errno = atoi(getenv("FAIL_WITH"));
  return -1;
}
`;

const canStandIn = process.platform === "linux" && isBun && spawnSync("cc", ["--version"]).status === 0;

describe("a sync on macOS, against a stand-in for its C library", {
  skip: !canStandIn && "needs Bun on Linux, and a C compiler",
}, () => {
  let root = "";
  before(async () => {
    root = mkdtempSync(join(tmpdir(), "etclite-full-sync-"));
    mkdirSync(join(root, "lib"));
    writeFileSync(join(root, "stand-in.c"), standIn);
    await run("cc", ["-shared", "-fPIC", "-o", "lib/libSystem.B.dylib", "stand-in.c"], { cwd: root });
  });
  after(() => rmSync(root, { recursive: true, force: true }));

  /** Returns the calls and outcomes of an operation, in order. */
  async function callsOf(operation: string, { errno = 0, libraries = "lib" } = {}): Promise<string[]> {
    const dir = mkdtempSync(join(root, "run-"));
    const env = { ...process.env, LD_LIBRARY_PATH: join(root, libraries), FAIL_WITH: String(errno) };
    const script = fileURLToPath(new URL("../testing/as-on-macos.ts", import.meta.url));
    await run(process.execPath, [script, operation, dir], { cwd: dir, env });
    return readFileSync(join(dir, "calls"), "utf8").trim().split("\n");
  }

  const flush = "fcntl 51 on segment of 100 bytes";
  const success = ["acknowledged segment", "done"];

  it("flushes the drive's cache after the write, and before it is acknowledged", async () => {
    assert.deepEqual(await callsOf("write"), [flush, ...success]);
  });

  it("also flushes it for a directory, and in a thread that may block", async () => {
    assert.deepEqual(await callsOf("directory"), ["fcntl 51 on a directory", "done"]);
    assert.deepEqual(await callsOf("blocking"), ["fcntl 51 on values of 0 bytes", "done"]);
  });

  it("does not wait for the flush of another file", async () => {
    const calls = await callsOf("overtake");
    assert.deepEqual(calls.slice(0, 2), [flush, "acknowledged segment"]);
  });

  it("fails if the flush fails, and repeats one that was interrupted", async () => {
    const { EIO, EINTR } = constants.errno;
    assert.deepEqual(await callsOf("write", { errno: EIO }), [flush, "failed with EIO"]);
    assert.deepEqual(await callsOf("write", { errno: EINTR }), [flush, flush, ...success]);
  });

  it("keeps the plain sync on a file system without the call, and without the library", async () => {
    assert.deepEqual(await callsOf("write", { errno: constants.errno.ENOTSUP }), [flush, ...success]);
    assert.deepEqual(await callsOf("write", { libraries: "none" }), [
      "acknowledged segment",
      "done, with a warning",
    ]);
  });
});

it("macOS accepts F_FULLFSYNC, and reports its errors", {
  skip: !(process.platform === "darwin" && isBun) && "needs Bun on macOS",
}, async () => {
  assert.equal(flushesDriveCache(), true);

  const dir = mkdtempSync(join(tmpdir(), "etclite-full-sync-"));
  const fd = openSync(join(dir, "segment"), "w");
  try {
    writeFileSync(fd, "data");
    assert.equal(loadFullSync()!(fd), 0);
    await flushDriveCache(fd);
    await assert.rejects(flushDriveCache(1_000_000), { code: "EBADF" });
  } finally {
    closeSync(fd);
    rmSync(dir, { recursive: true });
  }
});
