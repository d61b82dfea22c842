/** The commands and the Compose file of docs/operations/provisioning.md. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { runBlock } from "./guide.ts";
import { listenOnAll, type Scenario, type ScenarioContainers } from "./scenario.ts";

const guide = "docs/operations/provisioning.md";
const blockWith = (excerpt: string): string => new CodeBlocks(guide).take(excerpt);

const write = (site: ScenarioContainers, name: string, text: string): void =>
  writeFileSync(join(site.dir, name), text);

/** Runs a block with the guide's variables. `etclite` is that of the image, in the host's network. */
function run(site: ScenarioContainers, excerpt: string): Promise<string> {
  const options = `--rm --network=host -v ${site.dir}:/site -w /site -e APP_PASSWORD -e XDG_CONFIG_HOME=/site`;
  const preamble = `export ROOT_PASSWORD=top APP_PASSWORD=horse DEVICES="one offline"
etclite() { docker run ${options} ${site.setup.images.etclite.name} etclite "$@"; }
`;
  return runBlock(site, excerpt, guide, (block) => preamble + block);
}

export const provisioningScenarios: readonly Scenario[] = [
  {
    name: "the provisioning guide's commands for Git and for a fleet print what it shows",
    async run(site) {
      await site.start("etcd", "-p 127.0.0.1:2379:2379", `etcd ${listenOnAll}`);
      await site.untilWritable("etcd");
      for (const key of ["color", "old"]) await site.ctl("etcd", `put /config/${key} red`);
      write(site, "site.yml", blockWith("# site.yml"));
      assert.equal(await run(site, "--dry-run"), blockWith("in one transaction").repeat(2));

      for (const dir of ["devices", "etclite"]) mkdirSync(join(site.dir, dir));
      for (const device of ["one", "offline"])
        write(site, `devices/${device}.yml`, `keys: {/config/id: ${device}}`);
      write(
        site,
        "etclite/ctl.yaml",
        "contexts: {one: {endpoints: [127.0.0.1:2379]}, offline: {endpoints: [127.0.0.1:2381]}}",
      );
      await run(site, "$DEVICES");
      await site.assertValue("etcd", "/config/id", "one");
      assert.equal(readFileSync(join(site.dir, "retry.txt"), "utf8"), "offline\n");
    },
  },
  {
    name: "the provisioning guide's Compose file imports its file at every start",
    etcliteOnly: "it enables authentication at startup",
    async run(site) {
      write(site, "compose.yaml", blockWith("services:"));
      for (const color of ["blue", "green"]) {
        write(site, "site.yml", blockWith("# site.yml").replace("blue", color));
        await run(site, "docker compose up");

        const containers = await site.engine.containers();
        const [server, provision] = ["etcd", "provision"].map(
          (name) => containers.find((one) => one.includes(name))!,
        );
        const asApp = (line: string): Promise<string> => site.ctl(server!, `--user=app:horse ${line}`);
        const hasColor = async () => (await asApp("get /config/color --print-value-only")) === color;
        await eventually("the user reads the key", hasColor, despiteErrors);
        assert.equal(await site.engine.exitOf(provision!), 0);
        await assert.rejects(asApp("put /config/color red"), /permission denied/);
      }
    },
  },
];
