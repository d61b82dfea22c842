/** Containers with little memory or CPU time. */
import assert from "node:assert/strict";
import { members, startCluster } from "./clusters.ts";
import { listenOnAll, type Scenario, type ScenarioContainers } from "./scenario.ts";

const writers = 8;

/** Writes `count` keys with the prefix `load/` through the JSON gateway. Rejects if any write fails. */
async function writeKeys(
  site: ScenarioContainers,
  container: string,
  count: number,
  valueBytes: number,
): Promise<void> {
  const url = `http://${await site.engine.addressOf(container)}:2379/v3/kv/put`;
  const value = btoa("v".repeat(valueBytes));

  const write = async (first: number): Promise<void> => {
    for (let index = first; index < count; index += writers) {
      const response = await fetch(url, {
        method: "POST",
        body: JSON.stringify({ key: btoa(`load/${index}`), value }),
      });
      const text = await response.text();
      assert.equal(response.status, 200, text);
    }
  };
  await Promise.all(Array.from({ length: writers }, (_, first) => write(first)));
}

async function countKeys(site: ScenarioContainers, container: string): Promise<number> {
  return JSON.parse(await site.ctl(container, "--command-timeout=30s get --prefix load/ --write-out=json"))
    .kvs.length;
}

export const limitScenarios: readonly Scenario[] = [
  {
    name: "--memory 128m suffices to write, list and reload 5,000 keys of 1 KiB",
    async run(site) {
      await site.start("etcd", "--memory=128m --memory-swap=128m", `etcd ${listenOnAll}`);
      // Docker discards a limit that the kernel cannot enforce.
      assert.equal((await site.engine.inspect("etcd")).HostConfig.Memory, 128 * 2 ** 20);
      await site.untilWritable("etcd");

      await writeKeys(site, "etcd", 5_000, 1024);
      assert.equal(await countKeys(site, "etcd"), 5_000);
      await site.stop("etcd");

      await site.engine.run("start etcd");
      await site.untilWritable("etcd");
      assert.equal(await countKeys(site, "etcd"), 5_000);
    },
  },
  {
    name: "three members with --cpus 0.25 keep their leader under 1,000 writes",
    async run(site) {
      await startCluster(site, { options: "--cpus=0.25" });
      assert.equal((await site.engine.inspect("etcd1")).HostConfig.NanoCpus, 0.25e9);
      const termOf = async () =>
        JSON.parse(await site.ctl("etcd1", "get probe --write-out=json")).header.raft_term;
      const term = await termOf();

      await writeKeys(site, "etcd1", 1_000, 256);
      for (const member of members) assert.equal(await countKeys(site, member), 1_000);
      assert.equal(await termOf(), term);
    },
  },
];
