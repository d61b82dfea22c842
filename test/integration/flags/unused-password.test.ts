/** Tests what another host can do while a root password is in the environment, and authentication is off. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { exec } from "../../framework/exec.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-password-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** A route leads to the second address, but no interface has it, so its caller counts as another host. */
const [ownHost, otherHost] = ["192.0.2.1", "192.0.2.2"];
const setUp = `ip link set lo up && ip address add ${ownHost}/32 dev lo && ip route add local ${otherHost} dev lo`;
const inNamespace = ["--user", "--map-root-user", "--net", "sh", "-c", `${setUp} && exec "$@"`, "sh"];
const hasNamespaces = spawnSync("unshare", [...inNamespace, "true"]).status === 0;

async function startServer(env: Record<string, string>, dir = mkdtempSync(join(root, "dir-"))) {
  const { binary, leadingArgs = [] } = sourceCommand();
  const configFile = join(dir, "etcd.yml");
  const urls = `listen-client-urls: http://0.0.0.0:2379\nadvertise-client-urls: http://${ownHost}:2379\n`;
  writeFileSync(configFile, `${urls}data-dir: ${join(dir, "data")}\n`);

  const command = [binary, ...leadingArgs];
  const launch = { binary: "unshare", leadingArgs: [...inNamespace, ...command] };
  const server = new ServerProcess({ ...launch, dir, env, configFile, clientPort: 2379, peerPort: 2380 });
  const starts = server.log().split("ready to serve").length;
  await server.logged(new RegExp(`(ready to serve[^]*){${starts}}`));

  const enter = [`--target=${server.pid}`, "--user", "--net", "--preserve-credentials"];
  const ctl = (host: string, ...args: string[]) =>
    exec("nsenter", [...enter, ...command, "ctl", `--endpoints=${host}:2379`, ...args]);
  const succeeds = async (host: string, ...args: string[]) => {
    const { status, stderr } = await ctl(host, ...args);
    assert.equal(status, 0, `${args}: ${stderr}`);
  };
  return { dir, server, ctl, succeeds, [Symbol.asyncDispose]: () => server.kill() };
}

describe("a root password without authentication", {
  skip: !hasNamespaces && "needs namespaces and ip",
}, () => {
  const options = { timeout: 180_000 };

  it("keeps other hosts from the keys, and names the variable and both ways out", options, async () => {
    await using running = await startServer({ ETCD_ROOT_PASSWORD: "hush" });
    const { ctl, succeeds } = running;
    await succeeds("127.0.0.1", "put", "key", "secret");
    await succeeds(ownHost, "put", "health", "secret");

    const snapshot = `snapshot save ${join(running.dir, "snapshot.db")}`;
    const denied = ["get key", "get --prefix health", "put key other", "del key", "watch --rev=1 key"];
    for (const line of [...denied, "lease list", "lock name true", "ls --size", snapshot]) {
      const { status, stdout, stderr } = await ctl(otherHost, ...line.split(" "));
      assert.notEqual(status, 0, line);
      assert.doesNotMatch(stdout, /secret/, line);
      assert.match(stderr, /ETCD_ROOT_PASSWORD is set.*auth enable.*unset ETCD_ROOT_PASSWORD/, line);
    }
    assert.match((await ctl(otherHost, "get", "health")).stderr, /permission denied/);

    for (const line of ["endpoint health", "endpoint status", "member list"])
      await succeeds(otherHost, ...line.split(" "));
  });

  it("lets an entry point enable authentication, and root turn it off for good", options, async () => {
    const env = { ETCD_ROOT_PASSWORD_FILE: "/run/secrets/password" };
    await using first = await startServer(env);
    assert.notEqual((await first.ctl(otherHost, "put", "key", "value")).status, 0);

    await first.succeeds(otherHost, "user", "add", "root:hush");
    await first.succeeds(otherHost, "auth", "enable");
    await first.succeeds(otherHost, "--user=root:hush", "put", "key", "value");
    await first.succeeds(otherHost, "--user=root:hush", "auth", "disable");
    await first.succeeds(otherHost, "get", "key");
    await first.server.stop();

    await using second = await startServer(env, first.dir);
    await second.succeeds(otherHost, "get", "key");
  });

  it("does not count if it is empty", options, async () => {
    await using running = await startServer({ ETCD_ROOT_PASSWORD: "" });
    await running.succeeds(otherHost, "put", "key", "value");
  });
});
