import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { diskSequencesOf } from "./attachment.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-attachment-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** A sysfs with a disk, its partition, and a logical volume on that. */
function fakeSysfs() {
  const sysfs = mkdtempSync(join(root, "sys-"));
  const device = (path: string) => join(sysfs, "devices", path);
  mkdirSync(join(sysfs, "class", "block"), { recursive: true });

  for (const [name, sequence] of Object.entries({ sda: 9, "dm-0": 12 })) {
    mkdirSync(device(`${name}/slaves`), { recursive: true });
    writeFileSync(device(`${name}/diskseq`), `${sequence}\n`);
    symlinkSync(device(name), join(sysfs, "class", "block", name));
  }
  mkdirSync(device("sda/sda1"));
  writeFileSync(device("sda/sda1/partition"), "1\n");
  symlinkSync(device("sda/sda1"), join(sysfs, "class", "block", "sda1"));
  symlinkSync(device("sda/sda1"), device("dm-0/slaves/sda1"));
  return sysfs;
}

/** Like Btrfs, procfs has a device number that sysfs does not list. */
function sequencesOn(source: string) {
  const sysfs = fakeSysfs();
  const mountinfo = join(sysfs, "mountinfo");
  const lines = [
    `20 1 0:5 / /proc rw shared:2 - btrfs ${source} rw,subvol=/`,
    "1 0 8:16 / / rw - ext4 /dev/sdb rw",
    "21 1 0:6 / /proc/sysvipc rw - btrfs /dev/sdc rw",
  ];
  writeFileSync(mountinfo, `${lines.join("\n")}\n`);
  return diskSequencesOf("/proc/sys", { sysfs, mountinfo });
}

describe("the disks of a directory", { skip: process.platform !== "linux" && "needs Linux" }, () => {
  it("are found through a partition and a logical volume", () => {
    assert.deepEqual(sequencesOn("/dev/sda"), ["9"]);
    assert.deepEqual(sequencesOn("/dev/sda1"), ["9"]);
    assert.deepEqual(sequencesOn("/dev/dm-0"), ["12", "9"]);
  });

  it("are unknown for a share, and for a missing directory", () => {
    assert.deepEqual(sequencesOn("server:/export"), []);
    assert.deepEqual(diskSequencesOf(join(root, "missing")), []);
  });
});
