/** Tests members whose environment was written for Bitnami's image. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { defaultMismatches } from "../../../src/config/bitnami.ts";
import { loadConfig } from "../../../src/config/load.ts";
import { exec } from "../../framework/exec.ts";
import { sourceCommand, startFromSource } from "../../framework/source-server.ts";

for (const variable of ["ETCD_ROOT_PASSWORD", "ETCD_ROOT_PASSWORD_FILE"]) {
  it(`${variable} is an error and a problem until authentication is enabled`, {
    timeout: 120_000,
  }, async () => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-bitnami-"));
    const server = await startFromSource({ dir, env: { [variable]: "hush" } });
    const { binary, leadingArgs = [] } = sourceCommand();
    const ctl = (...args: string[]) =>
      exec(binary, [...leadingArgs, "ctl", `--endpoints=${server.url}`, ...args]);

    try {
      await server.logged(
        /"level":"error".*Bitnami.*authentication is disabled.*ETCD_ENABLE_AUTHORIZATION=true/,
      );
      const open = await ctl("status");
      assert.equal(open.status, 1);
      assert.match(open.stdout, new RegExp(`${variable} is set, but authentication is disabled`));

      await ctl("user", "add", "root:secret");
      await ctl("auth", "enable");
      const closed = await ctl("status", "--user=root:secret");
      assert.equal(closed.status, 0, closed.stdout + closed.stderr);
    } finally {
      await server.stop();
      rmSync(dir, { recursive: true, force: true });
    }
  });
}

it("names the defaults of Bitnami's image that an environment relies on", async () => {
  const subjectsOf = async (env: Record<string, string>, ...paths: string[]) => {
    const loaded = await loadConfig({ args: [], env, readFile: () => "" });
    assert.equal(loaded.kind, "config");
    return defaultMismatches(loaded.config, (path) => paths.includes(path)).map(({ subject }) => subject);
  };
  const open = { ALLOW_NONE_AUTHENTICATION: "yes" };
  const advertised = { ETCD_ADVERTISE_CLIENT_URLS: "http://etcd:2379" };
  const listening = { ...open, ...advertised, ETCD_LISTEN_CLIENT_URLS: "http://0.0.0.0:2379" };

  assert.deepEqual(await subjectsOf(advertised, "/bitnami/etcd"), []);
  assert.deepEqual(await subjectsOf(open), ["listen-client-urls"]);
  assert.deepEqual(await subjectsOf({ ETCD_ROOT_PASSWORD: "hush" }), []);
  assert.deepEqual(await subjectsOf({ ETCD_ROOT_PASSWORD: "hush", ...advertised }), ["listen-client-urls"]);
  assert.deepEqual(await subjectsOf(listening), []);
  assert.deepEqual(await subjectsOf(listening, "/bitnami/etcd"), ["data-dir"]);
  assert.deepEqual(await subjectsOf({ ...listening, ETCD_DATA_DIR: "/data" }, "/bitnami/etcd"), []);
  assert.deepEqual(await subjectsOf(listening, "/opt/bitnami/etcd/conf/etcd.yaml"), ["config-file"]);
});
