/** The commands for containers in docs/operations/corruption.md, on the members of the Docker guide. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { corruptText, databaseOf, segmentsOf, zeroHeader } from "../../framework/corrupt-files.ts";
import { runBlock, writeComposeFile } from "./guide.ts";
import type { Scenario, ScenarioContainers } from "./scenario.ts";

const runbook = "docs/operations/corruption.md";
const etcliteOnly = "etcd has no repair";

const mountPointOf = (site: ScenarioContainers, volume: string): Promise<string> =>
  site.engine.run(`volume inspect --format {{.Mountpoint}} ${volume}`);

export const repairScenarios: readonly Scenario[] = [
  {
    name: "the runbook repairs a single member whose database and WAL are corrupt",
    etcliteOnly,
    async run(site) {
      await runBlock(site, "-v etcd:/var/lib/etcd");
      await site.untilWritable("etcd");
      await site.ctl("etcd", "put key kept");
      await site.ctl("etcd", "put key corrupt-frame");
      await site.ctl("etcd", "put key after-the-gap");
      await site.stop("etcd");

      const dataDir = join(await mountPointOf(site, "etcd"), "default.etcd");
      zeroHeader(databaseOf(dataDir));
      corruptText(segmentsOf(dataDir), "corrupt-frame");

      const report = await runBlock(site, "docker stop", runbook);
      assert.match(report, /^lost writes, if any, after revision \d+/m);
      await site.untilWritable("etcd");
      await site.assertValue("etcd", "key", "kept");
    },
  },
  {
    name: "the runbook repairs a member of the Compose cluster with a peer's database",
    etcliteOnly,
    async run(site) {
      writeComposeFile(site);
      await runBlock(site, "docker compose up");
      const member = (await site.engine.containers()).find((name) => name.includes("etcd1"))!;
      await site.untilWritable(member);
      await site.ctl(member, "put key kept");
      await site.stop(member);

      zeroHeader(databaseOf(await mountPointOf(site, "store_etcd1")));

      const report = await runBlock(site, "docker compose stop", runbook);
      assert.match(report, /^the member keeps its ID .* the database of etcd[23]$/m);
      await eventually("the member has its key", () => site.ctl(member, "get key"), despiteErrors);
      await site.assertValue(member, "key", "kept");
    },
  },
];
