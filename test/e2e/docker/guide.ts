/** The commands and the Compose file of docs/operations/docker.md, with only the image's name changed. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { mustExec } from "../../framework/exec.ts";
import { compose, composeCommand } from "./compose.ts";
import type { Scenario, ScenarioContainers } from "./scenario.ts";

const guide = "docs/operations/docker.md";

function blockOf(site: ScenarioContainers, excerpt: string, page: string): string {
  const block = new CodeBlocks(page).take(excerpt);
  return block.replaceAll(site.setup.images.etclite.name, site.image.name);
}

export function writeComposeFile(site: ScenarioContainers): void {
  writeFileSync(join(site.dir, "compose.yaml"), blockOf(site, "services:", guide));
}

/** Runs the block of `page` that contains `excerpt`, and returns its standard output. */
export async function runBlock(
  site: ScenarioContainers,
  excerpt: string,
  page = guide,
  edit = (block: string) => block,
): Promise<string> {
  const block = edit(blockOf(site, excerpt, page));
  const script = block.replaceAll("docker compose", composeCommand);
  return (await mustExec("sh", ["-ec", script], { cwd: site.dir, timeoutMs: 120_000 })).stdout;
}

export const guideScenarios: readonly Scenario[] = [
  {
    name: "the guide's single member serves on its published port, and has no health check to fail under authentication",
    async run(site) {
      await runBlock(site, "-v etcd:/var/lib/etcd");
      await site.untilWritable("etcd");
      assert.equal(await runBlock(site, "docker exec etcd"), "OK\n");
      const published = await mustExec(site.setup.etcdctl, ["get", "greeting"]);
      assert.equal(published.stdout, "greeting\nhello\n");
      assert.match(await site.engine.run("exec etcd etcdutl version"), /^etcdutl version: 3\./);

      await site.ctl("etcd", "user add root:secret");
      await site.ctl("etcd", "auth enable");
      assert.equal(await site.ctl("etcd", "--user=root:secret put key 1"), "OK");
      assert.equal((await site.engine.inspect("etcd")).State.Health, undefined);
    },
  },
  {
    name: "the guide's Compose cluster becomes healthy, and keeps its data when its containers are recreated",
    async run(site) {
      const { engine } = site;
      writeComposeFile(site);
      const up = async (): Promise<string[]> => {
        await runBlock(site, "docker compose up");
        const containers = await engine.containers();
        assert.equal(containers.length, 3);
        for (const name of containers)
          await eventually(
            `${name} is healthy`,
            async () => (await engine.inspect(name)).State.Health?.Status === "healthy",
            despiteErrors,
          );
        return containers;
      };

      const [first] = await up();
      await eventually("a write succeeds", () => site.ctl(first!, "put key kept"), { retryOnError: true });
      await compose(site.dir, "down");
      for (const container of await up()) await site.assertValue(container, "key", "kept");
    },
  },
  {
    name: "the guide's non-root member serves from a new volume",
    etcliteOnly: "only root can write to a new volume of etcd's image",
    async run(site) {
      await runBlock(site, "--cap-drop");
      await site.untilWritable("etcd");
      assert.match(await site.engine.run("top etcd -o pid,uid"), /\s65532$/);
    },
  },
];
