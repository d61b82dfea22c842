/** The downgrade of a Compose cluster, as docs/operations/upgrading.md describes it. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { compose } from "./compose.ts";
import { runBlock, writeComposeFile } from "./guide.ts";
import type { Scenario } from "./scenario.ts";

const page = "docs/operations/upgrading.md";

export const downgradeScenarios: readonly Scenario[] = [
  {
    name: "a Compose cluster goes back to 0.5.0 one member at a time, also after a failed attempt",
    etcliteOnly: "etcd writes no snapshot at a stop",
    async run(site) {
      const { engine, image, setup } = site;
      const containerOf = async (service: string) =>
        (await engine.containers()).find((name) => name.includes(service))!;

      writeComposeFile(site);
      const file = join(site.dir, "compose.yaml");
      const original = readFileSync(file, "utf8");
      const useImage = (name: string) => writeFileSync(file, original.replace(image.name, name));

      await compose(site.dir, "up -d");
      await site.untilWritable(...(await engine.containers()));
      await site.ctl(await containerOf("etcd1"), "put key kept");

      useImage(setup.releasedImage.name);
      await compose(site.dir, "up -d etcd1");
      const hasFailed = async () => /invalid database/.test(await engine.logOf(await containerOf("etcd1")));
      await eventually("0.5.0 rejects the snapshot", hasFailed, despiteErrors);

      useImage(image.name);
      await compose(site.dir, "up -d etcd1");
      await site.untilWritable(await containerOf("etcd1"));

      useImage(setup.releasedImage.name);
      for (const service of ["etcd1", "etcd2", "etcd3"]) {
        await runBlock(site, "docker compose kill", page, (block) => block.replaceAll("etcd1", service));

        const container = await containerOf(service);
        await site.untilWritable(container);
        await site.assertValue(container, "key", "kept");
        assert.equal(
          await engine.run(`inspect --format {{.Config.Image}} ${container}`),
          setup.releasedImage.name,
        );
      }
    },
  },
];
