/** Commands that run as process 1 of a container. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { listenOnAll, type Scenario, type ScenarioContainers } from "./scenario.ts";

/** Returns long-running commands, each with output that shows that it has started its work. */
async function commandsFor(
  site: ScenarioContainers,
): Promise<Record<string, readonly [command: string, output: RegExp]>> {
  const endpoints = `--endpoints=${await site.engine.addressOf("etcd")}:2379`;
  const lease = (await site.ctl("etcd", "lease grant 600")).split(" ")[1];
  const absentPeer = "--name=a --initial-cluster=a=http://localhost:2380,b=http://127.0.0.1:1";
  return {
    server: ["etcd", /ready to serve client requests/],
    "server-without-quorum": [`etcd ${absentPeer}`, /election|candidate/i],
    gateway: [`etcd gateway start ${endpoints}`, /ready to proxy/],
    "grpc-proxy": [`etcd grpc-proxy start ${endpoints}`, /started gRPC proxy/],
    watch: [`etcdctl ${endpoints} watch probe --rev=1`, /PUT/],
    "keep-alive": [`etcdctl ${endpoints} lease keep-alive ${lease}`, /keepalived/],
    lock: [`etcdctl ${endpoints} lock mutex`, /mutex\//],
    elect: [`etcdctl ${endpoints} elect election candidate`, /candidate/],
    prompt: [`etcdctl ${endpoints} txn --interactive`, /compares:/],
  };
}

export const signalScenarios: readonly Scenario[] = ["SIGTERM", "SIGINT"].map((signal) => ({
  name: `${signal} ends each command that is process 1`,
  async run(site) {
    const { engine } = site;
    await site.start("etcd", "", `etcd ${listenOnAll}`);
    await site.untilWritable("etcd");

    const survivors: string[] = [];
    for (const [container, [command, output]] of Object.entries(await commandsFor(site))) {
      await site.start(container, "--interactive", command);
      await eventually(
        `${container} prints ${output}`,
        async () => output.test(await engine.logOf(container)),
        { retryOnError: true, timeoutMs: 30_000 },
      );

      // The limit is that of `docker stop`.
      await engine.run(`kill --signal=${signal} ${container}`);
      await engine.exitOf(container, 10_000).catch(() => survivors.push(container));
    }
    assert.deepEqual(survivors, []);
    assert.equal(await engine.exitOf("server"), 0);
  },
}));
