import assert from "node:assert/strict";
import { existsSync, mkdirSync, truncateSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { flagsOf } from "../../framework/cluster/cluster.ts";
import { ClusterMember } from "../../framework/cluster/member.ts";
import { exec, mustExec } from "../../framework/exec.ts";
import { type Report, skip } from "../../framework/report.ts";

const diskBytes = 128 * 1024 * 1024;
const writers = 16;
/** Number of writes to acknowledge before injecting the error. */
const writesMin = 2_000;

interface TrialOptions {
  readonly binary: string;
  readonly dir: string;
}

export async function readOnlyTrials(report: Report, { binary, dir }: TrialOptions): Promise<void> {
  await report.check(
    "the server exits with the cause when its disk becomes read-only, and loses no acknowledged write",
    async () => {
      const member = await ClusterMember.create("m", { dir: join(dir, "read-only"), binary });
      const image = `${member.dataDir}.image`;
      writeFileSync(image, "");
      truncateSync(image, diskBytes);
      await mustExec("mkfs.ext4", ["-q", image]);
      const trigger = await mount(image, member.dataDir);
      try {
        if (!existsSync(trigger)) skip(`cannot inject an ext4 error: ${trigger} does not exist`);
        await injectErrorAndRepair(member, image, trigger);
      } finally {
        await member.kill();
        await mustExec("umount", [member.dataDir]);
      }
    },
    120_000,
  );
}

/** Mounts the image and returns the path of its error trigger file. */
async function mount(image: string, dir: string): Promise<string> {
  mkdirSync(dir, { recursive: true });
  await mustExec("mount", ["-o", "loop,errors=remount-ro", image, dir]);
  const { stdout } = await exec("findmnt", ["-no", "SOURCE", dir]);
  return join("/sys/fs/ext4", basename(stdout.trim()), "trigger_fs_error");
}

async function injectErrorAndRepair(member: ClusterMember, image: string, trigger: string): Promise<void> {
  member.start(flagsOf([member]));
  await member.ready();
  const acknowledged: string[] = [];
  const write = async (writer: number): Promise<void> => {
    for (let at = 0; ; at++) {
      const key = `${writer}/${at}`;
      await member.postPut(key, key);
      acknowledged.push(key);
      if (acknowledged.length === writesMin) writeFileSync(trigger, "1");
    }
  };
  await Promise.allSettled(Array.from({ length: writers }, (_, writer) => write(writer)));
  assert.equal(await member.exited, 1);
  assert.match(lastLine(member), /"fatal error; stopping the server".*read-only file system/);

  member.start(flagsOf([member]));
  assert.equal(await member.exited, 1);
  assert.match(lastLine(member), /"failed to start etcd".*read-only file system/);

  await mustExec("umount", [member.dataDir]);
  // Exit status 1 means that fsck repaired something.
  const { status, stdout } = await exec("fsck.ext4", ["-f", "-y", image]);
  assert.ok(status === 0 || status === 1, stdout);
  await mount(image, member.dataDir);
  member.start(flagsOf([member]));
  await member.ready();
  const { kvs } = await member.post<{ kvs: { key: string; value: string }[] }>("kv/range", {
    key: btoa("\0"),
    range_end: btoa("\0"),
  });
  const found = new Map(kvs.map(({ key, value }) => [atob(key), atob(value)]));
  assert.ok(acknowledged.length >= writesMin);
  for (const key of acknowledged) assert.equal(found.get(key), key);
  console.log(`${acknowledged.length} writes acknowledged, ${found.size} keys found`);
}

const lastLine = (member: ClusterMember): string => member.log().trimEnd().split("\n").at(-1)!;
