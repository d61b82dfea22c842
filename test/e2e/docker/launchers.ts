/** Other launchers of the image: Podman, Testcontainers and Swarm. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { hostAddress } from "../../framework/containers/host.ts";
import { mustExec } from "../../framework/exec.ts";
import { commandOf, members } from "./clusters.ts";
import { Engine } from "./engine.ts";
import { listenOnAll, type Scenario, ScenarioContainers } from "./scenario.ts";

const testcontainersScript = `
  const [image, etcdctl] = process.argv.slice(1);
  const container = await new (await import("@testcontainers/etcd")).EtcdContainer(image).start();
  // Without a retry: the module reports a container only when it is ready.
  const args = ["--endpoints", container.getClientEndpoint(), "put", "key", "value"];
  process.stdout.write((await import("node:child_process")).execFileSync(etcdctl, args));
  await container.stop();
`;

async function runSwarmStack(site: ScenarioContainers): Promise<void> {
  const { engine } = site;
  // The ingress network and virtual addresses would need IPVS in the kernel.
  await mustExec("docker", ["network", "rm", "ingress"], { input: "y\n" });
  const deploy = { endpoint_mode: "dnsrr" };
  const services = members.map((name) => {
    return [name, { image: site.image.name, command: commandOf(name), volumes: ["/etcd-data"], deploy }];
  });
  const file = join(site.dir, "stack.yaml");
  writeFileSync(file, JSON.stringify({ version: "3.8", services: Object.fromEntries(services) }));
  // On a busy host, Docker may not find the network that the same command has just created.
  const deployStack = () => engine.run(`stack deploy --resolve-image=never --compose-file=${file} store`);
  await eventually("Docker accepts the stack", deployStack, despiteErrors);

  // The host has no route to an overlay network.
  for (const member of members) {
    const accepts = async () => {
      const task = await engine.run(`ps --quiet --filter=name=store_${member}`);
      return (await engine.run(`exec ${task} etcdctl --command-timeout=2s put probe 1`)) === "OK";
    };
    await eventually(`${member} accepts a write`, accepts, { retryOnError: true, timeoutMs: 60_000 });
  }
}

export const launcherScenarios: readonly Scenario[] = [
  {
    name: "Podman runs a member, stops it, and starts another container on its volume",
    async run({ setup, image, dir }) {
      const podman = await Engine.startPodman(setup.dir, image);
      const site = new ScenarioContainers(setup, podman, image, dir);
      await podman.clear();

      const start = async (container: string) => {
        await site.start(
          container,
          "--read-only -v data:/etcd-data",
          `etcd --data-dir=/etcd-data ${listenOnAll}`,
        );
        await site.untilWritable(container);
      };
      await start("first");
      assert.equal(await podman.run("exec first etcdctl put key kept"), "OK");
      await site.stop("first");

      await start("second");
      await site.assertValue("second", "key", "kept");
      await site.stop("second");
    },
  },
  {
    name: "Testcontainers' etcd module starts a container that serves at once",
    async run({ setup, image }) {
      const args = ["--input-type=module", "--eval", testcontainersScript, image.name, setup.etcdctl];
      // Ryuk, which removes forgotten containers, is an image from a registry.
      const env = { ...process.env, TESTCONTAINERS_RYUK_DISABLED: "true" };
      const { stdout } = await mustExec(setup.node, args, { cwd: setup.testcontainersProject, env });
      assert.equal(stdout, "OK\n");
    },
  },
  {
    name: "a Swarm stack of three members forms a cluster",
    async run(site) {
      await site.engine.run(`swarm init --advertise-addr=${hostAddress}`);
      try {
        await eventually(
          "the ingress network exists",
          async () => (await site.engine.run("network ls")).includes("ingress"),
          despiteErrors,
        );
        await runSwarmStack(site);
      } finally {
        await site.engine.run("swarm leave --force");
      }
    },
  },
];
