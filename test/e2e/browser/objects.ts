/** Tests Kubernetes objects, protobuf values, the editor and links to keys. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { downloadModule } from "../../../scripts/kubernetes-schema.ts";
import { readEnvelope } from "../../../src/console/decode-value.ts";
import schema from "../../../src/console/kubernetes/schema.json" with { type: "json" };
import { compressed, deployment } from "../../../src/console/kubernetes/testing/objects.ts";
import { kubernetesYaml } from "../../../src/console/kubernetes/to-yaml.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { postJson } from "../../framework/http.ts";
import { skip } from "../../framework/report.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import {
  base64,
  type ConsoleSuite,
  node,
  openConsole,
  screens,
  screenshot,
  screenshots,
  toUrl,
} from "./console-page.ts";

export async function checkObjects(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const { report } = suite;
  await report.check("prints every kind in k8s.io/api's test data as Kubernetes does", everyKind, 180_000);
  await report.check("shows and compares Kubernetes objects as YAML", () => objects(suite, server));
  await report.check("edits in CodeMirror, which loads on demand", () => editor(suite, server));
  await report.check("opens the tree at a linked key", () => links(suite, server));
}

/** `value` is a binary string. */
const put = ({ clientPort }: ServerProcess, key: string, value: string) =>
  postJson(clientPort, "/v3/kv/put", { key: base64(key), value: btoa(value) });

function everyKind(): void {
  if (spawnSync("go", ["version"]).status !== 0) skip("Go is not installed");
  const dir = join(downloadModule("k8s.io/api", schema.version), "testdata", "HEAD");
  const verified = new Set<string>();
  for (const name of readdirSync(dir).filter((file) => file.endsWith(".pb"))) {
    const value = readFileSync(join(dir, name), "latin1");
    // Requests and options, such as DeleteOptions, have no metadata and are never stored.
    const yaml = readFileSync(join(dir, name.replace(/pb$/, "yaml")), "utf8");
    if (!/^metadata:\n {2}annotations:/m.test(yaml)) continue;
    assert.equal(kubernetesYaml(value, true), yaml, name);
    const { apiVersion, kind } = readEnvelope(value)!;
    verified.add(`${apiVersion} ${kind}`);
  }
  assert.ok(verified.has("v1 Pod"));
  console.log(`     ${verified.size} kinds`);
}

async function objects(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const key = "/registry/deployments/shop/web";
  await put(server, key, atob(deployment.stored).replace("nginx:1.27.3", "nginx:1.26.0"));
  // Compression was enabled between the two versions.
  await put(server, key, atob(compressed.deployment));
  await put(
    server,
    "/registry/a.example/widgets/w",
    '{"apiVersion":"a.example/v1","kind":"Widget","spec":{"size":3}}',
  );
  await put(server, "/values/message", "\x08\x96\x01\x12\x09\x0a\x05hello\x10\x01");
  const { page, problems, close } = await openConsole(suite, server.url, { at: `keys/${toUrl(key)}` });
  await page.getByText("kind: Deployment").waitFor();
  await page.getByText("B decompressed").waitFor();
  await screenshots(suite, page, "kubernetes-yaml");
  await page.getByLabel("Show managed fields").check();
  await page.getByText("managedFields:").waitFor();
  assert.equal(await page.locator("pre.kubernetes").textContent(), deployment.yaml);
  await page.getByRole("button", { name: "History" }).click();
  await page.locator(".diff .added").waitFor();
  assert.deepEqual(await page.locator(".diff .removed, .diff .added").allTextContents(), [
    "−         image: nginx:1.26.0\n",
    "+         image: nginx:1.27.3\n",
  ]);
  assert.equal(await page.getByRole("cell", { name: "Deployment web" }).count(), 2);
  await page.locator(".diff").scrollIntoViewIfNeeded();
  await screenshots(suite, page, "kubernetes-diff");
  await page.goto(`${server.url}/console#/keys//registry/a.example/widgets/w`);
  await page.getByText("spec:\n  size: 3").waitFor();
  await screenshots(suite, page, "custom-resource");
  await page.goto(`${server.url}/console#/keys//values/message`);
  await page.getByText('1: "hello"').waitFor();
  await screenshots(suite, page, "protobuf");
  assert.deepEqual(problems, []);
  await close();
}

async function editor(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const value = "# Limits\nreplicas: 3\nimage: registry/api:1.6\nenv:\n  LOG: debug\n";
  await put(server, "/values/edited", value);
  const { page, problems, close } = await openConsole(suite, server.url, { at: "keys//values/edited" });
  await page.getByText("replicas: 3").waitFor();
  const loaded = await page.evaluate<string>(
    `performance.getEntriesByType("resource").map(({ name }) => name).join()`,
  );
  assert.doesNotMatch(loaded, /code-editor|to-yaml/);
  await page.getByRole("button", { name: "Edit" }).click();
  await page.locator(".cm-line span", { hasText: "replicas" }).waitFor();
  // CodeMirror's style sheet is in effect despite the Content Security Policy.
  const display = await page
    .locator(".cm-scroller")
    .evaluate(new Function("box", "return getComputedStyle(box).display") as () => string);
  assert.equal(display, "flex");
  await page.keyboard.press("Control+End");
  await page.keyboard.type("paused: true");
  await page.keyboard.press("Control+f");
  await page.keyboard.type("image");
  await page.keyboard.press("Enter");
  await screenshots(suite, page, "editor");
  // Escape closes the search panel, not the dialog.
  await page.keyboard.press("Escape");
  await page.getByRole("button", { name: "Save" }).click();
  await page.locator("pre", { hasText: "paused: true" }).waitFor();
  assert.equal(await page.locator("pre").textContent(), `${value}paused: true`);
  assert.deepEqual(problems, []);
  await close();
}

async function links(suite: ConsoleSuite, server: ServerProcess): Promise<void> {
  const name = (n: number) => String(n).padStart(4, "0");
  for (let at = 0; at < 1_000; at += 100) {
    const success = Array.from({ length: 100 }, (_, i) => ({
      request_put: { key: base64(`/wide/${name(at + i)}/leaf`) },
    }));
    await postJson(server.clientPort, "/v3/kv/txn", { success });
  }
  for (const { name: screen, viewport } of screens) {
    const { page, problems, close } = await openConsole(suite, server.url, {
      at: `keys/${toUrl("/wide/0500/leaf")}`,
      viewport,
    });
    const selected = page.locator('[role=treeitem][aria-selected="true"]');
    await selected.waitFor({ state: "attached" });
    if (screen === "phone") await page.getByRole("link", { name: "‹ Keys" }).click();
    const leaf = page.getByRole("treeitem", { name: "0500/" }).getByRole("treeitem", { name: "leaf" });
    const hasScrolled = () => page.evaluate<boolean>(`document.querySelector(".side .scroll").scrollTop > 0`);
    await eventually("the tree has scrolled", hasScrolled, { intervalMs: 100 });
    await screenshot(suite, page, `linked-key-${screen}`);
    const { y } = (await leaf.boundingBox())!;
    assert.ok(y > 150 && y < viewport.height - 60, `the key is at ${y} px`);
    assert.equal(await node(page, "0499/").count(), 0);
    for (const last of ["0399/", "0499/"]) {
      await page.getByRole("button", { name: "Show skipped keys" }).click();
      await node(page, last).waitFor();
    }
    const labels = await page.evaluate<string[]>(
      `[...document.querySelectorAll('[aria-level="3"]')].map((item) => item.ariaLabel)`,
    );
    assert.deepEqual(
      labels.slice(0, 700),
      Array.from({ length: 700 }, (_, n) => `${name(n)}/`),
    );
    assert.deepEqual(problems, []);
    await close();
  }
  await postJson(server.clientPort, "/v3/kv/deleterange", {
    key: base64("/wide/"),
    range_end: base64("/wide0"),
  });
}
