/** The file systems under test: how the host formats each, and how the guest mounts it at /data. */
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { onHost } from "./boot-files.ts";
import { diskBytes, type Image, readImage } from "./disk.ts";

export interface FileSystem {
  readonly name: string;
  /** A script that formats the file `image` in the current directory. */
  readonly format: string;
  /** A script that recovers the file system on `$device`, as a boot would, and mounts it. */
  readonly mount: string;
  readonly unmount: string;
  /** Whether all scenarios run on it. Otherwise only the WAL's does. */
  readonly isMain: boolean;
  /** Set if Debian 12 loses data on it even after `fdatasync`. */
  readonly isUnsafe?: boolean;
}

/**
 * The defaults of a real disk, which is larger than this one. Lazy initialization would only add noise to the
 * recording.
 */
const mke2fs = (options: string) =>
  `mke2fs -q -T default -E lazy_itable_init=0,lazy_journal_init=0 ${options}`;

function plain(type: string, format: string, options = "defaults"): FileSystem {
  const mount = `mount -t ${type} -o ${options} $device /data`;
  return { name: type, format: `${format} image`, mount, unmount: "umount /data", isMain: true };
}

const ext4 = plain("ext4", mke2fs("-t ext4"));
const f2fs = plain("f2fs", "mkfs.f2fs -q");

function overlayOn(below: FileSystem): FileSystem {
  const mount = [
    below.mount.replace("/data", "/under"),
    "mkdir -p /under/upper /under/work",
    "mount -t overlay -o lowerdir=/lower,upperdir=/under/upper,workdir=/under/work overlay /data",
  ];
  return { ...below, name: `overlay-${below.name}`, mount: mount.join("; "), unmount: "umount /data /under" };
}

/**
 * A format or a mount option that reports the same `statfs` type as ext4, so that the WAL uses O_DSYNC on it
 * too.
 */
function likeExt4(name: string, formatOptions: string, mountOptions?: string): FileSystem {
  return { ...plain("ext4", mke2fs(formatOptions), mountOptions), name, isMain: false };
}

/** As during a boot, e2fsck runs before the mount. Its status 1 means that it has repaired something. */
function recoveredByE2fsck(fileSystem: FileSystem): FileSystem {
  const mount = `e2fsck -fy $device >/dev/null || [ $? = 1 ]; ${fileSystem.mount}`;
  return { ...fileSystem, mount, isUnsafe: true };
}

/** The server sees ext4, and uses O_DSYNC, but its writes end in F2FS. */
const loopOnF2fs: FileSystem = {
  name: "ext4-loop-f2fs",
  format: [
    f2fs.format,
    "mkdir files",
    "truncate -s 64M files/inner",
    mke2fs("-t ext4 files/inner"),
    "sload.f2fs -f files image",
  ].join("; "),
  mount: "mount -t f2fs $device /under; losetup /dev/loop0 /under/inner; mount -t ext4 /dev/loop0 /data",
  unmount: "umount /data; losetup -d /dev/loop0; umount /under",
  isMain: false,
};

export const fileSystems: readonly FileSystem[] = [
  ext4,
  plain("xfs", "mkfs.xfs -q"),
  plain("btrfs", "mkfs.btrfs -q"),
  f2fs,
  overlayOn(ext4),
  overlayOn(f2fs),
  likeExt4("ext4-data-journal", "-t ext4", "data=journal"),
  likeExt4("ext4-data-writeback", "-t ext4", "data=writeback"),
  recoveredByE2fsck(likeExt4("ext4-fast-commit", "-t ext4 -O fast_commit")),
  recoveredByE2fsck(likeExt4("ext4-no-journal", "-t ext4 -O ^has_journal")),
  likeExt4("ext3", "-t ext3"),
  recoveredByE2fsck(likeExt4("ext2", "-t ext2")),
  loopOnF2fs,
];

/** Returns the contents of a newly formatted disk. Uses and removes the directory `dir`. */
export async function formatDisk({ format }: FileSystem, dir: string): Promise<Image> {
  mkdirSync(dir, { recursive: true });
  await onHost(`truncate -s ${diskBytes} image; ${format}`, dir);
  const image = readImage(join(dir, "image"));
  rmSync(dir, { recursive: true });
  return image;
}
