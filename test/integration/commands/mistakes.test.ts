/** What the commands print after the mistakes of a new user. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { ctl } from "../../../src/cmd/etcdctl/testing/run-ctl.ts";
import { EtcdCluster } from "../../../src/embed/index.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { sourceCommand } from "../../framework/source-server.ts";

const slow = { timeout: 240_000 };
const { binary, leadingArgs = [] } = sourceCommand();
const etclite = (cwd: string, ...args: string[]) =>
  exec(binary, [...leadingArgs, ...args], { cwd, env: cleanEnvironment(), timeoutMs: slow.timeout });
const statusAt = (url: string, ...flags: string[]) =>
  ctl(["status", `--endpoints=${url}`, "--command-timeout=60s", ...flags]);

it("names --config-file wherever a file is passed in another way", slow, async () => {
  const dir = scratchDir("mistakes");
  for (const line of ["check-config --config=a.yml", "check-config a.yml", "--config settings", "a.yml"]) {
    const { status, stderr } = await etclite(dir, ...line.split(" "));
    assert.match(stderr, /--config-file/, line);
    assert.notEqual(status, 0, line);
  }
});

it("points from the root of a share to the backups below it", slow, async () => {
  const dir = scratchDir("mistakes");
  mkdirSync(join(dir, "share", "edge1"), { recursive: true });
  assert.match(
    (await etclite(dir, "utl", "backups", "--from=share")).stderr,
    /pass one to --from, such as edge1/,
  );
  assert.equal((await etclite(dir, "utl", "backups", "--from=share/edge1")).stderr, "");
});

describe("a local cluster's data directory", () => {
  it("is reported without a stack trace if it is in use, or not a directory", slow, async () => {
    const dir = scratchDir("mistakes");
    await using _cluster = await EtcdCluster.start({ members: 1, dataDir: join(dir, "data") });
    writeFileSync(join(dir, "file"), "");

    const causes = { data: /is in use by another server/, file: /not a directory/ };
    for (const [name, cause] of Object.entries(causes)) {
      const { status, stderr } = await etclite(dir, "dev", "--port=0", `--data-dir=${name}`);
      assert.match(stderr, cause);
      assert.doesNotMatch(stderr, /^\s+at /m);
      assert.equal(status, 1);
    }
  });

  it("is reported to need a password if an earlier run has had users", slow, async () => {
    const dir = scratchDir("mistakes");
    const run = async (...flags: string[]) =>
      (await etclite(dir, "run", "--data-dir=data", ...flags, "--", binary, ...leadingArgs, "version"))
        .stderr;

    assert.equal(await run(), "");
    assert.equal(await run("--user=app:secret"), "");
    assert.match(await run(), /^Authentication is enabled .* --user NAME:PASSWORD/);
  });
});

describe("status", () => {
  it("says that a cluster over its quota rejects new data", slow, async () => {
    for (const size of [1, 3]) {
      const flags = ["--quota-backend-bytes=500000"];
      const cluster = await Cluster.start({ size, dir: scratchDir("mistakes"), flags });
      try {
        const [url] = cluster.urls;
        const put = () =>
          ctl(["put", "key", "x".repeat(600_000), `--endpoints=${url}`, "--command-timeout=60s"]);
        assert.match((await put()).err, /database space exceeded/);

        const { status, err } = await statusAt(url!);
        assert.match(err, /^Error: \d problems?\. The cluster rejects new data\./m);
        assert.doesNotMatch(err, /may stop writes/);
        assert.equal(status, 1);
      } finally {
        await cluster.stop();
      }
    }
  });

  it("notes the changed settings in any member's file, and still succeeds", slow, async () => {
    const dir = scratchDir("mistakes");
    const members = [];
    for (const name of ["a", "b", "c"])
      members.push({ name, clientPort: await freePort(), peerPort: await freePort() });
    const urlOf = (port: number) => `http://127.0.0.1:${port}`;
    const initialCluster = members.map(({ name, peerPort }) => `${name}=${urlOf(peerPort)}`).join();

    const fileOf = (name: string) => join(dir, name, "etclite.yml");
    const write = ({ name, clientPort, peerPort }, more: string) =>
      writeFileSync(
        fileOf(name),
        `name: ${name}
data-dir: ${join(dir, name, "data")}
listen-client-urls: ${urlOf(clientPort)}
advertise-client-urls: ${urlOf(clientPort)}
listen-peer-urls: ${urlOf(peerPort)}
initial-advertise-peer-urls: ${urlOf(peerPort)}
initial-cluster: ${initialCluster}
${more}\n`,
      );

    const servers = members.map((member) => {
      mkdirSync(join(dir, member.name));
      write(member, "max-txn-ops: 100");
      const place = { dir: join(dir, member.name), configFile: fileOf(member.name) };
      return new ServerProcess({ binary, leadingArgs, ...member, ...place });
    });
    const notices = async (): Promise<string[]> => {
      const { status, out } = await statusAt(servers[0]!.url, "--wait=2m", "-w", "json");
      assert.equal(status, 0, out);
      return JSON.parse(out).notices;
    };
    const noticeLike = (pattern: RegExp) =>
      eventually(`a notice like ${pattern}`, async () => pattern.test((await notices()).join("\n")));

    try {
      await Promise.all(servers.map((server) => server.ready(slow.timeout, 50)));
      write(
        members[0],
        "# Only a comment and a setting of the first start.\nmax-txn-ops: 100\nforce-new-cluster: no",
      );
      assert.deepEqual(await notices(), []);

      write(members[0], "max-txn-ops: 200");
      write(members[1], "auth-token: a-secret-of-sixteen-characters");
      await noticeLike(/^a: \S+ has changed since the start \(max-txn-ops\); restart the member/m);
      await noticeLike(/^b: \S+ has changed since the start \((?=.*auth-token)(?=.*max-txn-ops)[\w, -]+\);/m);
      assert.doesNotMatch((await notices()).join(), /sixteen/);

      write(members[0], "max-txn-ops: many");
      rmSync(fileOf("b"));
      await noticeLike(/^a: .* run "etclite check-config/m);
      await noticeLike(/^b: cannot read \S+, which the next start needs: no such file/m);

      for (const member of members) write(member, "max-txn-ops: 100");
      await noticeLike(/^$/);
    } finally {
      await Promise.all(servers.map((server) => server.kill()));
    }
  });
});
