/** The commands and the Compose file of docs/operations/provisioning.md. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../framework/document-session.ts";
import { runBlock } from "./guide.ts";
import { listenOnAll, type Scenario, type ScenarioContainers } from "./scenario.ts";

const guide = "docs/operations/provisioning.md";
const blockWith = (excerpt: string): string => new CodeBlocks(guide).take(excerpt);

function write(site: ScenarioContainers, name: string, text: string): void {
  mkdirSync(join(site.dir, name, ".."), { recursive: true });
  writeFileSync(join(site.dir, name), text);
}

/**
 * Runs a block with the guide's variables. `etclite` is that of the image, in the host's network, and `serve`
 * runs it in the background. One device is on this host, and the other is offline.
 */
function run(site: ScenarioContainers, excerpt: string, edit = (block: string) => block): Promise<string> {
  const variables = `-e APP_PASSWORD -e DEVICE -e ETCDCTL_CONFIG`;
  const options = `--network=host -v ${site.dir}:${site.dir} -w ${site.dir} ${variables}`;
  const command = `${options} ${site.setup.images.etclite.name} etclite "$@"`;
  const preamble = `export ROOT_PASSWORD=top APP_PASSWORD=horse DEVICE=127.0.0.1 DEVICES="127.0.0.1 ${offline}"
${existsSync(join(site.dir, "contexts.yml")) ? 'export ETCDCTL_CONFIG="$PWD/contexts.yml"' : ""}
etclite() { docker run --rm -i ${command}; }
serve() { docker run --detach --name=etcd ${command} > /dev/null; }
`;
  return runBlock(site, excerpt, guide, (block) => preamble + edit(block));
}

/** The only server has another secret, so this device is as good as offline. */
const offline = "127.0.0.2";

/** Runs `line` in place of a block. */
const shell = (site: ScenarioContainers, line: string) => run(site, "# site.yml", () => line);

/** Resolves with the output of the first run that succeeds. */
const firstOutput = (what: string, attempt: () => Promise<string>): Promise<string> =>
  eventually(what, async () => (await attempt()).trim() || "nothing", despiteErrors);

const getColor = "get /config/color --print-value-only";

export const provisioningScenarios: readonly Scenario[] = [
  {
    name: "the provisioning guide's device starts from two files",
    etcliteOnly: "it has a seed",
    async run(site) {
      for (const name of ["site.yml", "device.yml"]) write(site, name, blockWith(`# ${name}`));
      const inBackground = (block: string) => block.replace(/^etclite --config-file/m, "serve --config-file");
      assert.equal(await run(site, "check-config", inBackground), "The configuration is valid.\n");

      const read = () => shell(site, `etclite ctl --user=app:horse ${getColor}`);
      assert.equal(await firstOutput("the user reads the key", read), "blue");
    },
  },
  {
    name: "the provisioning guide's imports print what it shows",
    async run(site) {
      await site.start("etcd", "-p 127.0.0.1:2379:2379", `etcd ${listenOnAll}`);
      await site.untilWritable("etcd");
      for (const key of ["color", "old"]) await site.ctl("etcd", `put /config/${key} red`);
      write(site, "site.yml", blockWith("# site.yml"));
      assert.equal(await run(site, "before.json"), blockWith("in one transaction").repeat(2));

      await site.ctl("etcd", "user add alice:secret");
      write(site, "former.yml", blockWith("# former.yml"));
      await run(site, "site.yml former.yml");
      assert.equal(await site.ctl("etcd", "user list"), "app");

      write(site, "app.yml", "db: {port: 5432}");
      await run(site, "--under");
      await site.assertValue("etcd", "/app/db/port", "5432");
    },
  },
  {
    name: "the provisioning guide's fleet is seeded, changed and checked for drift",
    etcliteOnly: "it has a cluster secret",
    async run(site) {
      for (const name of ["site.yml", "fleet.yml"]) write(site, name, blockWith(`# ${name}`));
      for (const device of ["127.0.0.1", offline])
        write(site, `devices/${device}.yml`, "keys: {/config/id: 1}");
      await run(site, "utl secret");
      await shell(site, "serve --config-file fleet.yml");
      const read = () => shell(site, "etclite ctl --context 127.0.0.1 get /config/id --print-value-only");
      assert.equal(await firstOutput("root reads the key", read), "1");

      write(site, "devices/127.0.0.1.yml", "keys: {/config/id: 2}");
      assert.equal(await run(site, "jq"), `127.0.0.1\n${offline}\n`);

      write(site, "site.yml", blockWith("# site.yml").replace(/password: .*", /, ""));
      write(site, "passwords.yml", blockWith("# passwords.yml"));
      await run(site, "retry.txt", (block) => block.replace("site.yml", "site.yml passwords.yml"));
      assert.equal(await read(), "2\n");
      assert.equal(readFileSync(join(site.dir, "retry.txt"), "utf8"), `${offline}\n`);
      assert.equal(await run(site, "jq", (block) => `unset APP_PASSWORD\n${block}`), `${offline}\n`);
    },
  },
  {
    name: "the provisioning guide's device follows its hub, and keeps its keys without it",
    async run(site) {
      await site.start("etcd", "-p 127.0.0.1:2379:2379", `etcd ${listenOnAll}`);
      await site.start("hub", "-p 127.0.0.1:2381:2379", `etcd ${listenOnAll}`);
      await site.untilWritable("etcd", "hub");
      write(site, "contexts.yml", "contexts: {hub: {endpoints: [127.0.0.1:2381]}}");
      await site.ctl("etcd", "put /fleet/config/old 1");
      await site.ctl("hub", "put /fleet/config/new 2");

      await run(site, "--context hub");
      await site.stop("hub");
      await assert.rejects(run(site, "--context hub"));
      assert.equal(await site.ctl("etcd", "get /fleet/ --prefix"), "/fleet/config/new\n2");
    },
  },
  {
    name: "the provisioning guide's Compose file seeds its volume once, and imports a later file",
    etcliteOnly: "it has a seed",
    async run(site) {
      write(site, "compose.yaml", blockWith("services:"));
      write(site, "site/site.yml", blockWith("# site.yml"));
      await run(site, "docker compose up");

      const [server] = await site.engine.containers();
      const asApp = (line: string): Promise<string> => site.ctl(server!, `--user=app:horse ${line}`);
      const color = () => firstOutput("the user reads the key", () => asApp(getColor));
      assert.equal(await color(), "blue");
      await assert.rejects(asApp("put /config/color red"), /permission denied/);

      write(site, "site/site.yml", blockWith("# site.yml").replace("blue", "green"));
      await site.engine.run(`restart ${server}`);
      assert.equal(await color(), "blue");

      await run(site, "docker compose exec");
      assert.equal(await color(), "green");
    },
  },
];
