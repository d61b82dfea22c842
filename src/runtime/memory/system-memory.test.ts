import assert from "node:assert/strict";
import { totalmem } from "node:os";
import { describe, it } from "node:test";
import { cgroupLimitBytes, createMemoryDetector } from "./system-memory.ts";

const v2 = (root: string, at = "/sys/fs/cgroup") =>
  `30 24 0:26 ${root} ${at} rw shared:4 - cgroup2 cgroup2 rw\n`;
const v1 = (root: string) => `35 30 0:31 ${root} /cg/memory rw - cgroup cgroup rw,memory\n`;

function limitOf(cgroup: string, mounts: string, files: Record<string, string>): number {
  const all: Record<string, string> = {
    "/proc/self/cgroup": cgroup,
    "/proc/self/mountinfo": mounts,
    ...files,
  };
  return cgroupLimitBytes((path) => all[path] ?? "");
}

describe("the cgroup's memory limit", () => {
  it("is the lowest limit of the cgroup and its ancestors", () => {
    const files = {
      "/sys/fs/cgroup/a/memory.max": "3000\n",
      "/sys/fs/cgroup/a/b/memory.max": "5000\n",
      "/sys/fs/cgroup/a/b/c/memory.max": "max\n",
      "/sys/fs/cgroup/other/memory.max": "1000\n",
    };
    assert.equal(limitOf("0::/a/b/c\n", v2("/"), files), 3000);
    assert.equal(
      limitOf("0::/a/b/c\n", v2("/"), { ...files, "/sys/fs/cgroup/a/b/memory.high": "2000\n" }),
      2000,
    );
  });

  it("is followed in both directions, and kept while any of its files cannot be read", () => {
    const limitFile = "/sys/fs/cgroup/a/memory.max";
    const files = new Map([
      ["/proc/self/cgroup", "0::/a\n"],
      ["/proc/self/mountinfo", v2("/")],
      ["/sys/fs/cgroup/memory.max", "9000\n"],
    ]);
    let unreadable = "";
    const detect = createMemoryDetector((path) => (path === unreadable ? "" : (files.get(path) ?? "")));
    for (const bytes of [2000, 5000, 1000]) {
      files.set(limitFile, `${bytes}\n`);
      assert.deepEqual(detect(), { bytes, source: "cgroup" });
    }

    for (const path of files.keys()) {
      unreadable = path;
      assert.equal(detect().bytes, 1000, path);
    }

    unreadable = "";
    files.set(limitFile, "max\n");
    assert.equal(detect().bytes, 9000);
  });

  it("is followed without reading the mount table again, once that has succeeded", () => {
    const files = new Map([
      ["/proc/self/cgroup", "0::/\n"],
      ["/sys/fs/cgroup/memory.max", "9000\n"],
    ]);
    let tableReads = 0;
    const detect = createMemoryDetector((path) => {
      if (path === "/proc/self/mountinfo") tableReads++;
      return files.get(path) ?? "";
    });
    assert.equal(detect().source, "host");

    files.set("/proc/self/mountinfo", v2("/"));
    for (let polls = 0; polls < 3; polls++) assert.equal(detect().bytes, 9000);
    assert.equal(tableReads, 2);
  });

  it("is found in a cgroup namespace, at any mount point", () => {
    assert.equal(limitOf("0::/\n", v2("/", "/my\\040cgroup"), { "/my cgroup/memory.max": "4096\n" }), 4096);
  });

  it("comes from version 1 if that has the memory controller, also if only a subtree is mounted", () => {
    const cgroup = "5:cpu,cpuacct:/x\n4:memory:/docker/1/app\n0::/\n";
    const files = {
      "/cg/memory/memory.limit_in_bytes": "8192\n",
      "/cg/memory/app/memory.limit_in_bytes": "9223372036854771712\n",
    };
    assert.equal(limitOf(cgroup, v2("/") + v1("/docker/1"), files), 8192);
    assert.equal(limitOf(cgroup, v1("/docker/12"), files), Number.POSITIVE_INFINITY);
  });

  it("is infinite without a limit or without /proc", () => {
    assert.equal(
      limitOf("0::/\n", v2("/"), { "/sys/fs/cgroup/memory.max": "max\n" }),
      Number.POSITIVE_INFINITY,
    );
    assert.equal(limitOf("", "", {}), Number.POSITIVE_INFINITY);
  });
});

describe("the host's memory", () => {
  const detectWith = (meminfo: string) =>
    createMemoryDetector((path) => (path === "/proc/meminfo" ? meminfo : ""))();

  it("is the lower figure that a system container shows in /proc/meminfo", () => {
    const meminfo = "MemTotal:         131072 kB\nMemFree:           1024 kB\n";
    assert.deepEqual(detectWith(meminfo), { bytes: 128 * 1024 * 1024, source: "host" });
  });

  it("is not taken from that file if it is missing, invalid or shows more", () => {
    for (const meminfo of ["", "MemTotal: 0 kB\n", "MemTotal: many\n", `MemTotal: ${totalmem()} kB\n`]) {
      assert.equal(detectWith(meminfo).bytes, totalmem(), meminfo);
    }
  });
});
