import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { isStreamPath } from "./stream-path.ts";

describe("isStreamPath", { skip: process.platform === "win32" && "needs /dev" }, () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-stream-path-"));
  const file = join(dir, "file");
  const descriptor = openSync(file, "w");
  after(() => {
    closeSync(descriptor);
    rmSync(dir, { recursive: true });
  });

  function linkTo(target: string, name: string): string {
    symlinkSync(target, join(dir, name));
    return join(dir, name);
  }

  it("recognizes standard streams, pipes and devices", async () => {
    const pipe = join(dir, "pipe");
    execFileSync("mkfifo", [pipe]);
    const paths = ["-", "/dev/stdout", "//dev/./stderr", "/dev/null", pipe, linkTo("pipe", "to-pipe")];
    for (const path of paths) assert.equal(await isStreamPath(path), true, path);
  });

  it("recognizes a descriptor of a regular file, also through links", async () => {
    const paths = [
      `/dev/fd/${descriptor}`,
      linkTo(`/dev/fd/${descriptor}`, "to-descriptor"),
      linkTo("to-descriptor", "to-link"),
      join(linkTo("/dev/fd", "descriptors"), String(descriptor)),
    ];
    for (const path of paths) assert.equal(await isStreamPath(path), true, path);
  });

  it("passes files, directories and new names", async () => {
    const links = [linkTo("file", "to-file"), linkTo("missing", "dangling"), linkTo("cycle", "cycle")];
    const paths = [file, dir, "./-", join(dir, "missing/new"), "/dev/shm/new.db", ...links];
    for (const path of paths) assert.equal(await isStreamPath(path), false, path);
  });
});
