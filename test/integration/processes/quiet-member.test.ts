/** Tests a member with few writes on a host that deletes old files, or whose disk is attached again. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { exec, mustExec } from "../../framework/exec.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-quiet-"));
after(() => rmSync(root, { recursive: true, force: true }));

const dayMs = 86_400_000;
const filesIn = (dir: string) =>
  readdirSync(dir, { recursive: true, encoding: "utf8" })
    .map((name) => join(dir, name))
    .filter((path) => statSync(path).isFile());

for (const isWritten of [true, false]) {
  it(`a cleaner of old files leaves ${isWritten ? "a member that was written" : "an idle member"} its keys`, {
    timeout: 180_000,
  }, async () => {
    await using cluster = await Cluster.start({ dir: mkdtempSync(join(root, "dir-")), size: 1 });
    const member = cluster.members[0]!;
    const large = "x".repeat(500_000);
    await member.postPut("large", large);
    await member.stop();

    const longAgo = new Date(Date.now() - 11 * dayMs);
    const makeOld = () => {
      for (const path of filesIn(member.dataDir)) utimesSync(path, longAgo, longAgo);
    };
    if (!isWritten) makeOld();
    await cluster.startAll();
    if (isWritten) {
      makeOld();
      await member.postPut("small", "value");
    }

    const isOld = (path: string) => Date.now() - statSync(path).mtimeMs > dayMs;
    const oldFiles = () => filesIn(member.dataDir).filter(isOld);
    const isExpendable = (path: string) => ["reserve", ".gitignore"].includes(basename(path));
    await eventually("the member's files are recent", () => oldFiles().every(isExpendable));
    for (const path of oldFiles()) rmSync(path);

    await member.kill();
    await cluster.startAll();
    assert.equal(await member.client.get("large"), large);
    assert.doesNotMatch(member.log(), /"reason":"copy"/);
  });
}

const hasLoopDevices =
  process.platform === "linux" && process.getuid?.() === 0 && existsSync("/sys/block/loop0/diskseq");

it("a member checks its database after its disk was attached again, and only then", {
  timeout: 180_000,
  skip: !hasLoopDevices && "needs root, loop devices and Linux 5.15",
}, async (t) => {
  const dir = mkdtempSync(join(root, "dir-"));
  const [image, disk] = [join(dir, "image"), join(dir, "disk")];
  mkdirSync(disk);
  await mustExec("truncate", ["--size=100M", image]);
  await mustExec("mkfs.ext4", ["-q", image]);
  const attach = () => mustExec("mount", ["-o", "loop", image, disk]);
  const detach = async () => {
    await mustExec("umount", [disk]);
    // A mount namespace that another test has created meanwhile keeps the disk attached until it ends.
    const isDetached = async () => (await mustExec("losetup", ["--associated", image])).stdout === "";
    await eventually("the disk is detached", isDetached);
  };
  await attach();
  t.after(() => exec("umount", ["--lazy", disk]));

  await using cluster = await Cluster.start({ dir: disk, size: 1 });
  const member = cluster.members[0]!;
  const isCheckedAfter = async (between: () => Promise<unknown>) => {
    await member.stop();
    await between();
    await cluster.startAll();
    return member.log().includes("checking the database");
  };

  assert.ok(!(await isCheckedAfter(async () => {})));
  assert.ok(await isCheckedAfter(() => detach().then(attach)));
});
