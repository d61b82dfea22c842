import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { findMissingDisk, recordMounts } from "./mounts.ts";

const parent = realpathSync(mkdtempSync(join(tmpdir(), "etclite-mounts-")));
after(() => rmSync(parent, { recursive: true, force: true }));

const escaped = (path: string) => path.replaceAll(" ", "\\040");

/** A host whose root file system is device 8:1, and whose data directory is below `point`. */
function createHost() {
  const root = mkdtempSync(join(parent, "host-"));
  const point = join(root, "my disk");
  mkdirSync(point);
  const dataDir = join(point, "data");
  const tables = {
    mountinfo: join(root, "mountinfo"),
    fstab: join(root, "fstab"),
    units: root,
    record: join(root, "record"),
  };

  /** Each mount at `point` is its device and its root. */
  const mount = (...mounts: string[]) => {
    const lines = ["8:1 / /", ...mounts.map((source) => `${source} ${escaped(point)}`)];
    writeFileSync(tables.mountinfo, lines.map((line) => `1 1 ${line} rw - ext4 disk rw\n`).join(""));
  };
  mount();
  const declare = () =>
    writeFileSync(tables.fstab, `UUID=1 / ext4\n LABEL=data\t${escaped(point)}/ ext4 nofail\n`);
  const missingAt = async (dir = dataDir) => (await findMissingDisk([dir], tables))?.mountPoint;
  return { root, point, dataDir, tables, mount, declare, missingAt };
}

describe("findMissingDisk", { skip: process.platform === "win32" && "needs POSIX paths" }, () => {
  it("finds a disk in fstab until it is mounted", async () => {
    const { point, dataDir, tables, mount, declare, missingAt } = createHost();
    declare();
    assert.match(String(await findMissingDisk([dataDir], tables)), /mount it.*remove .*my disk from .*fstab/);
    assert.equal(await missingAt(`${point} 2`), undefined);

    mount("8:2 /");
    assert.equal(await missingAt(), undefined);
  });

  it("takes files below a declared mount point for the data, unless that disk has been in use", async () => {
    const { point, dataDir, tables, mount, declare, missingAt } = createHost();
    declare();
    mkdirSync(join(dataDir, "member"), { recursive: true });
    assert.equal(await missingAt(), undefined);

    mount("8:2 /");
    await recordMounts([dataDir], tables);
    mount();
    assert.equal(await missingAt(), point);
  });

  it("accepts a volume below the declared mount point, and a nested Btrfs subvolume", async () => {
    const { point, dataDir, tables, declare, missingAt } = createHost();
    declare();
    const volume = `8:2 / ${escaped(dataDir)} rw - ext4 disk rw`;
    const subvolume = `8:1 ${escaped(point)} ${escaped(point)} rw - btrfs disk rw,subvol=${escaped(point)}`;
    for (const line of [volume, subvolume]) {
      writeFileSync(tables.mountinfo, `1 1 8:1 / / rw - btrfs disk rw,subvol=/\n2 1 ${line}\n`);
      assert.equal(await missingAt(), undefined, line);
    }
  });

  it("finds a disk in a mount unit", async () => {
    const { root, point, missingAt } = createHost();
    writeFileSync(join(root, "data.mount"), `[Mount]\nWhat=LABEL=data\nWhere=${point}\n`);
    assert.equal(await missingAt(), point);
  });

  it("distinguishes the mount of a sandbox from a disk and from a bound directory", async () => {
    const { point, mount, declare, missingAt } = createHost();
    declare();
    const sandbox = `8:1 ${escaped(point)}`;
    mount(sandbox);
    assert.equal(await missingAt(), point);

    for (const disk of ["8:2 /", "8:1 /elsewhere"]) {
      mount(disk, sandbox);
      assert.equal(await missingAt(), undefined);
    }
  });

  it("follows a link whose target is on the missing disk, and survives a loop", async () => {
    const { root, point, dataDir, declare, missingAt } = createHost();
    declare();
    symlinkSync(dataDir, join(root, "link"));
    assert.equal(await missingAt(join(root, "link", "below")), point);

    symlinkSync("loop", join(root, "loop"));
    assert.equal(await missingAt(join(root, "loop")), undefined);
  });

  it("ignores comments, a directory bound to itself, and a host that lists no mounts", async () => {
    const { point, tables, declare, missingAt } = createHost();
    writeFileSync(
      tables.fstab,
      `#disk ${escaped(point)} ext4\n${escaped(point)}/ ${escaped(point)} none bind\n`,
    );
    assert.equal(await missingAt(), undefined);

    declare();
    rmSync(tables.mountinfo);
    assert.equal(await missingAt(), undefined);
  });

  it("finds a disk that an earlier start has recorded, unless the data was moved", async () => {
    const { point, dataDir, tables, mount, missingAt } = createHost();
    mount("8:2 /");
    await recordMounts([dataDir], tables);
    mount();
    assert.equal(await missingAt(), point);

    mkdirSync(join(dataDir, "moved"), { recursive: true });
    assert.equal(await missingAt(), undefined);
  });
});
