/** Processes with their own mount, PID and network namespaces, which have only a volume in common. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { newDir, StoreProcess } from "../testing/store-process.ts";

const unshare = ["unshare", "--mount", "--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"];
const hasNamespaces = spawnSync(unshare[0]!, [...unshare.slice(1), "true"]).status === 0;
const privileged = { timeout: 120_000, skip: !hasNamespaces && "needs the permission to create namespaces" };

/** Returns a function that starts a container, in which `data` is the volume and `tmp` is private. */
function newHost(): (tmpdir: "data" | "tmp") => Promise<StoreProcess> {
  const cwd = newDir();
  for (const name of ["volume", "data", "tmp"]) mkdirSync(join(cwd, name));

  const script = 'mount --bind volume data && mount -t tmpfs tmpfs tmp && exec "$@"';
  const wrapper = [...unshare, "sh", "-c", script, "sh"];
  const dataDir = join(cwd, "data", "app.etcd");
  return (tmpdir) => StoreProcess.start({ dataDir }, { cwd, wrapper, env: { TMPDIR: join(cwd, tmpdir) } });
}

describe("containers on one host", () => {
  it("share a store if their TMPDIR is on its volume, also after a takeover", privileged, async () => {
    const start = newHost();
    const read = 'return (await kv.get("k", { timeoutMs: 100_000 })).value';
    await using first = await start("data");
    await using second = await start("data");
    assert.equal(await second.run("return process.pid"), 1);
    await second.run('await kv.put("k", "v"); await client.lock("lock", { ttlSeconds: 600 })');
    assert.equal(await first.run(read), "v");

    await first.kill();
    await eventually("the takeover", () => second.isHolder());

    await using third = await start("data");
    assert.equal(await third.run(read), "v");
    assert.equal(await third.run('return Boolean(await client.tryLock("lock"))'), false);
  });

  it("get that advice if each has its own TMPDIR", privileged, async () => {
    const start = newHost();
    await using _first = await start("tmp");
    await assert.rejects(start("tmp"), { name: "DirInUseError", message: /their TMPDIR is on its volume/ });
  });
});
