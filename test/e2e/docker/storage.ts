/** Where a container keeps its data, and as which user. */
import assert from "node:assert/strict";
import { chownSync } from "node:fs";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { listenOnAll, type Scenario, ScenarioContainers } from "./scenario.ts";

const server = `etcd ${listenOnAll}`;

/** Writes a key in one container, and reads it in a second one with the same options. */
async function assertDataOutlivesContainer(
  site: ScenarioContainers,
  options: string,
  command: string,
): Promise<void> {
  await writeAndRemove(site, options, command);
  await assertHasData(site, options, command);
}

async function writeAndRemove(site: ScenarioContainers, options: string, command: string): Promise<void> {
  await site.start("writer", options, command);
  await site.untilWritable("writer");
  await site.ctl("writer", "put key kept");
  await site.stop("writer");
  await site.engine.run("rm --volumes writer");
}

async function assertHasData(site: ScenarioContainers, options: string, command: string): Promise<void> {
  await site.start("reader", options, command);
  await site.untilWritable("reader");
  await site.assertValue("reader", "key", "kept");
  await site.stop("reader");
  await site.engine.run("rm --volumes reader");
}

export const storageScenarios: readonly Scenario[] = [
  ...["/etcd-data", "/srv/store"].map((path) => ({
    name: `a recreated container finds its data in a named volume at ${path}`,
    run: (site: ScenarioContainers) =>
      assertDataOutlivesContainer(site, `-v data:${path}`, `${server} --data-dir=${path}`),
  })),
  {
    name: "a host directory that Docker creates is writable",
    run: (site) =>
      assertDataOutlivesContainer(site, `-v ${site.dir}/new:/etcd`, `${server} --data-dir=/etcd`),
  },
  {
    name: "a volume at a parent of the working directory receives the data",
    run: (site) => assertDataOutlivesContainer(site, `-v ${site.dir}:/var/lib`, server),
  },
  {
    name: "a data directory outside any volume survives a restart",
    async run(site) {
      await site.start("etcd", "", `${server} --data-dir=/member.etcd`);
      await site.untilWritable("etcd");
      await site.ctl("etcd", "put key kept");

      await site.engine.run("restart etcd");
      await site.untilWritable("etcd");
      await site.assertValue("etcd", "key", "kept");
    },
  },
  {
    name: "a volume that etcd wrote is served",
    async run(site) {
      const [volume, command] = ["-v data:/etcd-data", `${server} --data-dir=/etcd-data`];
      await writeAndRemove(
        new ScenarioContainers(site.setup, site.engine, site.setup.images.etcd, site.dir),
        volume,
        command,
      );
      await assertHasData(site, volume, command);
    },
  },
  {
    name: "--user works with the user's directory, a read-only root and no capabilities",
    async run(site) {
      chownSync(site.dir, 12_345, 12_345);
      const options = `--user=12345:12345 --read-only --cap-drop=ALL -v ${site.dir}:/store`;
      await assertDataOutlivesContainer(site, options, `${server} --data-dir=/store`);
    },
  },
  {
    name: "--user fails on root's data, and both remedies work",
    async run(site) {
      const [volume, command] = [`-v ${site.dir}:/store`, `${server} --data-dir=/store`];
      await writeAndRemove(site, volume, command);

      await site.start("denied", `--user=1000 ${volume}`, command);
      assert.notEqual(await site.engine.exitOf("denied"), 0);
      const log = await site.engine.logOf("denied");
      assert.match(log, /open \/store: permission denied/);
      if (site.isEtclite) assert.match(log, /\/store belongs to user 0: .*--user 0\b.*chown -R 1000\b/);

      await assertHasData(site, `--user=0 ${volume}`, command);
      await mustExec("chown", ["-R", "1000", site.dir]);
      await assertHasData(site, `--user=1000 ${volume}`, command);
    },
  },
  {
    name: "an inaccessible WAL directory or key is reported with its remedy",
    etcliteOnly: "etcd names no remedy",
    async run(site) {
      const cases = {
        wal: "--wal-dir=/private/wal",
        key: "--peer-cert-file=/private/crt --peer-key-file=/private/key --listen-peer-urls=https://localhost:2380",
      };
      for (const [container, flags] of Object.entries(cases)) {
        await site.start(container, `--user=nonroot -v ${site.dir}:/private`, `${server} ${flags}`);
        assert.equal(await site.engine.exitOf(container), 1);
        assert.match(await site.engine.logOf(container), /\/private belongs to user 0: .*chown -R 65532\b/);
      }
    },
  },
  {
    name: "the memory backend works on a read-only root",
    etcliteOnly: "etcd has no memory backend",
    async run(site) {
      // Without IPC, not even /dev/shm is writable.
      await site.start("plain", "--read-only --ipc=none", `${server} --storage-backend=memory`);
      await site.untilWritable("plain");
      await site.stop("plain");

      // These flags create a certificate and a password file.
      await site.start(
        "files",
        "--read-only",
        `${server} --storage-backend=memory --peer-auto-tls --enable-authorization`,
      );
      const isReady = async () =>
        (await site.engine.logOf("files")).includes("ready to serve client requests");
      await eventually("the server is ready", isReady, { retryOnError: true, timeoutMs: 30_000 });
      await assert.rejects(site.ctl("files", "put key 1"), /user name is empty/);
      await site.stop("files");
    },
  },
];
