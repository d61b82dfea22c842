import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { createMountCheck } from "../files/mounts.ts";
import { openLogOutput } from "./log-output.ts";

const isWindows = process.platform === "win32";
const rootMount = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n";

describe("a log on a disk of its own", { skip: isWindows && "Windows has no mount table" }, () => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "etclite-detached-")));
  after(() => rmSync(root, { recursive: true, force: true }));

  /** The disk is a directory that replaces its mount point. The log's path has a link to that. */
  async function setUp() {
    const dir = mkdtempSync(join(root, "host-"));
    const disk = join(dir, "disk");
    const point = join(dir, "point");
    const link = join(dir, "link");
    const mountinfo = join(dir, "mountinfo");
    const attach = () => {
      renameSync(disk, point);
      writeFileSync(mountinfo, `${rootMount}2 1 8:17 / ${point} rw - ext4 /dev/sdb1 rw\n`);
    };
    const detach = () => {
      renameSync(point, disk);
      mkdirSync(point);
      writeFileSync(mountinfo, rootMount);
    };
    mkdirSync(disk);
    attach();
    symlinkSync(point, link);

    const path = join(link, "audit.log");
    const beforeWrite = await createMountCheck(path, { mountinfo, fstab: "", units: "", record: undefined });
    const output = await openLogOutput([path], {
      beforeWrite,
      onDropped: (lines) => output.write(`dropped:${lines}\n`, false),
    });
    const write = (line: string) => {
      output.write(`${line}\n`, false);
      return output.flush();
    };
    const lines = () => readFileSync(path, "utf8").match(/.+/g);
    await write("first");
    return { dir, point, link, path, mountinfo, attach, detach, write, lines };
  }

  it("drops lines while the disk is detached, and reports them when it returns", async () => {
    const { point, attach, detach, write, lines } = await setUp();
    detach();
    await write("second");
    assert.deepEqual(readdirSync(point), []);

    attach();
    await write("third");
    assert.deepEqual(lines(), ["first", "third", "dropped:1"]);
  });

  it("does not append to an old file below the mount point", async () => {
    const { path, detach, write, lines } = await setUp();
    detach();
    writeFileSync(path, "old\n");
    await write("second");
    await write("third");
    assert.deepEqual(lines(), ["old"]);
  });

  it("follows a link that no longer leads to the disk", async () => {
    const { dir, link, detach, write, lines } = await setUp();
    detach();
    rmSync(link);
    symlinkSync(dir, link);
    await write("second");
    assert.deepEqual(lines(), ["second"]);
  });

  it("replaces a removed file although the mount table cannot be read", async () => {
    const { path, mountinfo, write, lines } = await setUp();
    rmSync(path);
    rmSync(mountinfo);
    await write("second");
    assert.deepEqual(lines(), ["second"]);
  });
});
