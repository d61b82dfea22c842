import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmod,
  mkdir,
  mkdtemp,
  readdir,
  readFile,
  rm,
  stat,
  symlink,
  utimes,
  writeFile,
} from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { DirectoryTarget, linkOrRename } from "./directory-target.ts";
import { timelineId } from "./names.ts";
import { sortedNamesInWorker } from "./sorted-names.ts";
import { namesWith, readAll } from "./target.ts";
import { listAll, targetSuite } from "./testing/target-suite.ts";

const modeOf = async (path: string): Promise<number> => (await stat(path)).mode & 0o777;

describe("DirectoryTarget", () => {
  const tempDirs: string[] = [];
  const freshDir = async (): Promise<string> => {
    const dir = await mkdtemp(join(tmpdir(), "backup-dir-"));
    tempDirs.push(dir);
    return join(dir, "backups");
  };
  after(() => Promise.all(tempDirs.map((dir) => rm(dir, { recursive: true, force: true }))));

  targetSuite({ fresh: async () => new DirectoryTarget(await freshDir()), largeBytes: 5_000_000 });

  it("starts no other call while one hangs, so that the WAL keeps a thread", async () => {
    const dir = await freshDir();
    const [hung, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const { makeDir } = nodeDisk;
    nodeDisk.makeDir = (path) => {
      nodeDisk.makeDir = makeDir;
      hung.resolve();
      return resumed.promise.then(() => nodeDisk.makeDir(path));
    };
    const target = new DirectoryTarget(dir);
    const upload = target.create("a", [new Uint8Array(1)], 1);
    await hung.promise;
    const listings = [target.directories(), new DirectoryTarget(dir).directories()];
    const useDisk = async () => {
      for (let count = 0; count < 100; count++) await stat(dirname(dir));
      return "still waiting";
    };
    const first = await Promise.race([...listings, useDisk()]);
    resumed.resolve();
    await Promise.all([upload, ...listings]);
    assert.equal(first, "still waiting");
  });

  for (const code of ["EPERM", "ENOSYS", "EIO"]) {
    it(`publishes a file once if a hard link fails with ${code}`, async () => {
      const dir = dirname(await freshDir());
      const createLink = () => Promise.reject(Object.assign(new Error(code), { code }));
      const publish = (from: string, to: string) => linkOrRename(join(dir, from), join(dir, to), createLink);
      for (const name of ["first", "second"]) await writeFile(join(dir, name), name);

      assert.deepEqual([await publish("first", "file"), await publish("second", "file")], [true, false]);
      assert.equal(await readFile(join(dir, "file"), "utf8"), "first");
      await assert.rejects(publish("missing", "other"), { code: "ENOENT" });
    });
  }

  it("removes abandoned uploads and keeps recent ones", async () => {
    const dir = await freshDir();
    const target = new DirectoryTarget(dir);
    const unfinished = join(dir, ".unfinished");
    await nodeDisk.makeDir(unfinished);
    await writeFile(join(unfinished, "old.part"), "1");
    await writeFile(join(unfinished, "new.part"), "2");
    const yesterday = new Date(Date.now() - 86_400_000);
    await utimes(join(unfinished, "old.part"), yesterday, yesterday);
    await target.removeUnfinished(3_600_000);
    assert.deepEqual(await readdir(unfinished), ["new.part"]);
    assert.deepEqual(await listAll(target), []);
  });

  it("follows a symbolic link to its directory, and none below it", {
    skip: process.platform === "win32" && "links need a privilege on Windows",
  }, async () => {
    const [dir, real, outside] = [await freshDir(), dirname(await freshDir()), dirname(await freshDir())];
    await symlink(real, dir);
    await writeFile(join(outside, "key.part"), "secret");
    await utimes(join(outside, "key.part"), 1, 1);
    for (const name of ["a", ".unfinished"]) await symlink(outside, join(dir, name));
    const target = new DirectoryTarget(dir);
    async function* content() {
      assert.deepEqual(await readdir(outside), ["key.part"]);
      yield new Uint8Array(1);
    }
    await target.create("b/file", content(), 1);
    await symlink(join(outside, "key.part"), join(dir, "b/link"));
    for (const call of [
      () => target.create("a/file", content(), 1),
      () => target.remove("a/key.part"),
      () => target.has("a/key.part"),
      () => target.scan("a/").next(),
      () => readAll(target, "a/key.part"),
      () => readAll(target, "b/link"),
    ])
      await assert.rejects(call, /is a symbolic link/);
    await target.remove("b/link");
    await target.removeUnfinished(0);
    assert.deepEqual(await readdir(outside), ["key.part"]);
  });

  it("removes a timeline's directory with its last file", async () => {
    const dir = await freshDir();
    const target = new DirectoryTarget(dir);
    for (const name of ["a/1", "a/2"]) await target.create(name, [new Uint8Array(1)], 1);
    await target.remove("a/1");
    assert.ok((await readdir(dir)).includes("a"));
    await target.remove("a/2");
    assert.ok(!(await readdir(dir)).includes("a"));
  });

  describe("permissions", { skip: process.platform === "win32" && "Windows has no modes" }, () => {
    const [privateModes, sharedModes] = [
      [0o700, 0o600],
      [0o770, 0o660],
    ];

    /** Uploads the first file of a new timeline, and returns the modes of both. */
    async function modesOfUpload(dir: string, random = 1): Promise<number[]> {
      const timeline = timelineId(0, random);
      await new DirectoryTarget(dir).create(`${timeline}/file`, [new Uint8Array(1)], 1);
      return Promise.all([join(dir, timeline), join(dir, timeline, "file")].map(modeOf));
    }

    for (const mode of [0o770, 0o2770, 0o755, 0o771, 0o775, 0o2775, 0o777, 0o1777]) {
      const isShared = (mode & 0o777) === 0o770;
      const expected = isShared ? sharedModes : privateModes;

      it(`${isShared ? "shares" : "does not share"} a backup in or below a directory with ${mode.toString(8)}`, async () => {
        const [target, parent] = [dirname(await freshDir()), dirname(await freshDir())];
        for (const dir of [target, parent]) await chmod(dir, mode);

        assert.deepEqual(await modesOfUpload(target), expected);
        assert.deepEqual(await modesOfUpload(target, 2), expected);
        assert.deepEqual(await modesOfUpload(join(parent, "new/backups")), expected);
        assert.equal(await modeOf(join(parent, "new")), expected[0]);
      });
    }

    it("keeps sharing a public directory whose timelines are shared", async () => {
      const dir = dirname(await freshDir());
      await chmod(dir, 0o755);
      await modesOfUpload(dir);
      execFileSync("chmod", ["-R", "g+rwX", dir]);
      assert.deepEqual(await modesOfUpload(dir, 2), sharedModes);
    });

    it("does not take another group-writable directory for a shared timeline", async () => {
      const dir = dirname(await freshDir());
      await mkdir(join(dir, "photos"));
      execFileSync("chmod", ["-R", "777", dir]);
      assert.deepEqual(await modesOfUpload(dir), privateModes);
    });

    it("says how to share a public directory when access is denied", async () => {
      const dir = dirname(await freshDir());
      const { makeDir } = nodeDisk;
      nodeDisk.makeDir = () => Promise.reject(Object.assign(new Error("denied"), { code: "EACCES" }));
      try {
        await assert.rejects(modesOfUpload(dir), /: denied$/);
        await chmod(dir, 0o775);
        await assert.rejects(modesOfUpload(dir), /: denied; .* chmod -R g\+rwX,o= on /);
      } finally {
        nodeDisk.makeDir = makeDir;
      }
    });
  });

  describe("in a Git repository", () => {
    /** Uploads a file to `target` in a new project with `files`, and returns what Git would commit. */
    async function committedWith(target: string, files: Record<string, string>): Promise<string[]> {
      const cwd = dirname(await freshDir());
      await mkdir(join(cwd, "backups"));
      for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, name), text);

      const backup = new DirectoryTarget(join(cwd, target));
      await backup.create(`${timelineId(0, 1)}/file`, [new Uint8Array(1)], 1);
      await writeFile(join(cwd, target, ".unfinished/1.part"), "");
      assert.ok(!(await namesWith(backup, "")).includes(".gitignore"));
      for (const [name, text] of Object.entries(files))
        assert.equal(await readFile(join(cwd, name), "utf8"), text);

      execFileSync("git", ["init", "--quiet"], { cwd });
      const listed = execFileSync("git", ["ls-files", "--others", "--exclude-standard"], { cwd });
      return listed.toString().trim().split("\n");
    }

    it("hides an empty or a new directory", async () => {
      assert.deepEqual(await committedWith("backups", { "app.js": "" }), ["app.js"]);
      assert.deepEqual(await committedWith("var/new", { "app.js": "" }), ["app.js"]);
    });

    it("hides only its own data in a directory with other files", async () => {
      assert.deepEqual(await committedWith(".", { "app.js": "" }), [".gitignore", "app.js"]);
      assert.deepEqual(await committedWith("backups", { "backups/.gitkeep": "" }), [
        "backups/.gitignore",
        "backups/.gitkeep",
      ]);
    });

    it("keeps the user's .gitignore", async () => {
      assert.deepEqual(await committedWith("backups", { "backups/.gitignore": "*\n!.gitignore\n" }), [
        "backups/.gitignore",
      ]);
    });
  });

  it("lists a large directory in sorted order over several passes", async () => {
    const dir = dirname(await freshDir());
    const names = Array.from({ length: 100 }, (_, at) => `n${(at * 37) % 100}`);
    for (const name of [...names, "other"]) await writeFile(join(dir, name), "");
    const listed = async (path: string) => {
      const found: string[] = [];
      for await (const page of sortedNamesInWorker({ dir: path, prefix: "n", after: "n2", passNames: 7 }))
        found.push(...page);
      return found;
    };
    assert.deepEqual(await listed(dir), names.filter((name) => name > "n2").sort());
    await assert.rejects(listed(join(dir, "none")), { code: "ENOENT" });
  });

  it("names the directory and the reason when it cannot write", async () => {
    const dir = await freshDir();
    await writeFile(dir, "a file is in the way");
    const created = new DirectoryTarget(dir).create("a/file", [new Uint8Array(1)], 1);
    await assert.rejects(created, (error: Error) =>
      error.message.startsWith(`${dir}: could not write a/file: E`),
    );
  });
});
