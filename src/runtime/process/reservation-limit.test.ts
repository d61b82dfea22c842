import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { reservationLimit, reservationVariables } from "./reservation-limit.ts";

const mebibyte = 2 ** 20;
const limits = (soft: string) =>
  `Max file size  unlimited  unlimited  bytes\nMax data size   ${soft}   unlimited  bytes\n`;
const strictHost = {
  "/proc/sys/vm/overcommit_memory": "2\n",
  "/proc/meminfo": "MemTotal:  1024000 kB\nCommitLimit:   512000 kB\nCommitted_AS:   409600 kB\n",
  "/proc/self/status": "VmSize:\t 9000000 kB\nVmData:\t  307200 kB\n",
  "/proc/self/limits": limits("unlimited"),
};

function limitWith(changes: Record<string, string>): [string, number, number] | undefined {
  const files: Record<string, string> = { ...strictHost, ...changes };
  const limit = reservationLimit((path) => files[path] ?? "");
  return limit && [limit.setting, limit.limitBytes / mebibyte, limit.availableBytes / mebibyte];
}

describe("the limit on reserved memory", () => {
  it("counts the reservations of this process as available under strict overcommit", () => {
    assert.deepEqual(limitWith({}), ["vm.overcommit_memory=2", 500, 400]);
  });

  it("does not apply in the other overcommit modes, or without the kernel's counters", () => {
    for (const mode of ["0\n", "1\n", ""])
      assert.equal(limitWith({ "/proc/sys/vm/overcommit_memory": mode }), undefined);
    assert.equal(limitWith({ "/proc/meminfo": "" }), undefined);
    assert.equal(limitWith({ "/proc/meminfo": "CommitLimit: 0 kB\nCommitted_AS: 0 kB\n" }), undefined);
  });

  it("is the data limit if that leaves less", () => {
    const withDataLimit = (mebibytes: number) =>
      limitWith({ "/proc/self/limits": limits(`${mebibytes * mebibyte}`) });
    assert.deepEqual(withDataLimit(300), ["ulimit -d", 300, 300]);
    assert.deepEqual(withDataLimit(450), ["vm.overcommit_memory=2", 500, 400]);
  });

  it("gives shapes a share, and limits the object heaps only where Bun would reserve them at once", () => {
    const mebibytesFor = (availableMebibytes: number) => {
      const variables = reservationVariables(availableMebibytes * mebibyte);
      return [
        Number(variables["BUN_JSC_structureHeapSizeInKB"]) / 1024,
        Number(variables["BUN_JSC_markedBlockCageSizeInMB"]),
      ];
    };
    assert.deepEqual(mebibytesFor(-5), [16, 32_768]);
    assert.deepEqual(mebibytesFor(213), [16, 32_768]);
    assert.deepEqual(mebibytesFor(470), [64, 32_768]);
    assert.deepEqual(mebibytesFor(1023), [128, 32_768]);
    assert.deepEqual(mebibytesFor(1024), [128, 256]);
    assert.deepEqual(mebibytesFor(1_000_000), [4096, 32_768]);
  });
});
