/** Finds what fills the store of a real Kubernetes API server, and undoes a large deletion beside it. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { ControlPlanes, kubeBinaries } from "../../compat/kubernetes/control-planes.ts";
import type { KubeClient } from "../../compat/kubernetes/kube-client.ts";
import { postJson } from "../../framework/http.ts";
import { skip } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import {
  base64,
  button,
  type ConsoleSuite,
  keysOf,
  openConsole,
  pressInDialog,
  screenshots,
  sizeRows,
} from "./console-page.ts";
import { writeManyKeys } from "./sample-data.ts";

/** Without `kubeDir`, the directory of the Kubernetes binaries, the first run builds them. */
export function checkApiServer(suite: ConsoleSuite, kubeDir: string | undefined): Promise<void> {
  const run = async () => {
    if (spawnSync("go", ["version"]).status !== 0) skip("Go is not installed");
    const dir = join(suite.dir, "api-server");
    const planes = await ControlPlanes.create(dir, suite.binary, await kubeBinaries(kubeDir));
    const server = await ServerProcess.ready({ binary: suite.binary, dir: join(dir, "store") });
    const api = await planes.startApi([{ clientUrl: server.url }]);
    await fillHistory(api.client);

    const { page, problems, close } = await openConsole(suite, server.url);
    await findLargest(suite, page);
    await undoDeletion(suite, page, server, api.client);
    assert.deepEqual(problems, []);
    await close();
    await api.stop();
    await server.stop();
  };
  const name = "finds the largest prefix of an API server's store, and undoes the deletion of 10,000 keys";
  return suite.report.check(name, run, 3_600_000);
}

const configMaps = "/api/v1/namespaces/default/configmaps";

/** One object with many versions outweighs the directories that have more keys and more current bytes. */
async function fillHistory(kube: KubeClient): Promise<void> {
  await kube.create(configMaps, { metadata: { name: "routes" }, data: { table: "x".repeat(20_000) } });
  for (let n = 0; n < 25; n++) await kube.patch(`${configMaps}/routes`, { data: { generation: String(n) } });
}

async function findLargest(suite: ConsoleSuite, page: Page): Promise<void> {
  for (const name of ["/registry/", "configmaps/", "default/", "routes"]) {
    const link = page.getByRole("table").getByRole("link", { name, exact: true });
    await link.waitFor();
    const [largest] = await sizeRows(page);
    assert.equal(largest![0], name);

    if (name === "configmaps/") await screenshots(suite, page, "api-server");
    if (name === "routes") assert.deepEqual([largest![1], largest![4]], ["1", "26"]);
    await link.click();
  }
  await page.getByText("kind: ConfigMap").waitFor();
  await button(page, "History").waitFor();
  assert.equal(await button(page, "Edit").count(), 0);
}

async function undoDeletion(suite: ConsoleSuite, page: Page, server: ServerProcess, kube: KubeClient) {
  const { put } = keysOf(server);
  const stored = async () => {
    const range = { key: base64("/many/"), range_end: base64("/many0") };
    type Keys = { kvs?: { key: string; value: string }[] };
    const { kvs = [] } = await postJson<Keys>(server.clientPort, "/v3/kv/range", range);
    return new Map(kvs.map(({ key, value }) => [atob(key), atob(value)]));
  };
  await writeManyKeys(server.clientPort, 10_000);
  const expected = await stored();
  const putLater = (key: string) => {
    expected.set(key, "later");
    return put(key, "later");
  };

  await page.goto(`${server.url}/console#/keys//many/?prefix`);
  await button(page, "Delete").click();
  await pressInDialog(page, "Delete");
  await page.getByText("Deleted 10,000 keys.").waitFor();
  assert.equal((await stored()).size, 0);
  await sizeRows(page);
  await screenshots(suite, page, "deleted");

  await putLater("/many/00/000/0");
  await putLater("/many/new");
  await kube.create(configMaps, { metadata: { name: "later" } });
  await button(page, "Undo").click();
  await page.getByText("9,999 new, 0 unchanged, 1 with a different value.").waitFor();
  await putLater("/many/06/000/6");

  let transactions = 0;
  await page.route("**/etcdserverpb.KV/Txn", (route) => {
    transactions++;
    return transactions > 30 ? route.fulfill({ status: 502 }) : route.continue();
  });
  await pressInDialog(page, "Restore");
  await page.getByText("Stopped after writing 3,000 of 9,999 keys").waitFor();
  assert.equal((await stored()).size, 3_003);
  await screenshots(suite, page, "undo-failed");

  await page.unroute("**/etcdserverpb.KV/Txn");
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 9,998 keys. Skipped, because they have changed since the preview").waitFor();
  assert.deepEqual(await stored(), expected);
  await kube.get(`${configMaps}/later`);
}
