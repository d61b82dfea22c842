/**
 * Runs real clients into the deliberate differences from etcd. ../DIFFERENCES.md says which check covers
 * which.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import type { MigrationSuite } from "./migration.ts";
import { type Etcd3, loadEtcd3 } from "./npm-etcd3.ts";

interface World {
  readonly binary: string;
  readonly dir: string;
  readonly server: ServerProcess;
  readonly ctl: Ctl;
  /** Returns a client of npm's etcd3 with its default fault handling. */
  connect(username?: string): Etcd3;
}

const password = "secret";
const megabyte = Buffer.alloc(1_000_000, "v");
const indexes = (count: number) => Array.from({ length: count }, (_, index) => index);

const checks: Readonly<Record<string, (world: World) => Promise<void>>> = {
  async "an oversized transaction response does not open the circuit breaker"({ connect }) {
    const client = connect();
    await client.put("large").value(megabyte);
    await client.put("larger").value(megabyte);

    const success = indexes(70).map(() => ({
      request_range: { key: Buffer.from("l"), range_end: Buffer.from("m") },
    }));
    const failure = await client.kv.txn({ success }).then(() => undefined, String);
    await client.put("next").value("1");
    // etcd has no limit.
    if (failure !== undefined) assert.match(failure, /response would exceed/);
  },

  async "a burst of calls waits for memory instead of failing"({ connect }) {
    const client = connect();
    await Promise.all(indexes(4_000).map((index) => client.put(`small/${index}`).value("1")));
    await Promise.all(indexes(100).map((index) => client.put(`large/${index}`).value(megabyte)));
  },

  async "a large request with an invalid token makes the client authenticate again"({ ctl, connect }) {
    await enableAuth(ctl);
    const client = connect("app");
    await client.put("app/first").value("1");

    await ctl.ok(["auth", "disable", `--user=root:${password}`]);
    await ctl.ok(["auth", "enable"]);
    await client.put("app/large").value(megabyte);
  },

  async "a watch continues while its user moves to another role"({ ctl, connect }) {
    await enableAuth(ctl);
    const client = connect("app");
    const watcher = await client.watch().prefix("app/").create();
    const event = once(watcher, "put");

    const commands = [
      "role add next",
      "role grant-permission next readwrite app/ --prefix",
      "user grant-role app next",
      "role delete app",
    ];
    for (const command of commands) await ctl.ok([...command.split(" "), `--user=root:${password}`]);
    await client.put("app/key").value("1");
    await event;
    await watcher.cancel();
  },

  async "a watcher that is behind receives every event in order"({ connect }) {
    const client = connect();
    const keys = indexes(100).map((index) => `key/${index}`);
    for (const key of keys) await client.put(key).value(megabyte.subarray(0, 20_000));

    const received: string[] = [];
    const watcher = client.watch().prefix("key/").startRevision("1").watcher();
    watcher.on("put", ({ key }) => received.push(String(key)));
    await eventually("the watcher has caught up", async () => received.length >= keys.length);
    assert.deepEqual(received, keys);
    await watcher.cancel();
  },

  async "one promotion of a new learner succeeds with a large store"({ binary, dir, server, ctl, connect }) {
    const client = connect();
    // An etcd learner that is 5,000 entries behind rejects its own start-up requests.
    for (const batch of indexes(3_000)) {
      const put = (index: number) => ({ request_put: { key: Buffer.from(`${batch}/${index}`) } });
      await client.kv.txn({ success: indexes(256).map(put) });
    }

    const peerPort = await freePort();
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const added = await ctl.ok(["member", "add", "learner", "--learner", `--peer-urls=${peerUrl}`]);
    const [, id = ""] = /^Member\s+([0-9a-f]+) added/.exec(added) ?? [];
    const cluster = `suite=http://127.0.0.1:${server.peerPort},learner=${peerUrl}`;
    const flags = ["--name=learner", `--initial-cluster=${cluster}`, "--initial-cluster-state=existing"];
    const learner = await ServerProcess.start({ binary, dir: join(dir, "learner"), peerPort, flags });
    try {
      await client.put("last").value("written");
      const learnerCtl = new Ctl(await tool("etcdctl"), `127.0.0.1:${learner.clientPort}`);
      const isCurrent = async () =>
        (await learnerCtl.run(["get", "last", "--consistency=s"])).stdout.includes("written");
      await eventually("the learner has caught up", isCurrent, { timeoutMs: 400_000, intervalMs: 500 });

      await ctl.ok(["member", "promote", id]);
    } finally {
      await learner.kill();
    }
  },
};

async function enableAuth(ctl: Ctl): Promise<void> {
  const commands = [
    `user add root:${password}`,
    `user add app:${password}`,
    "role add app",
    "role grant-permission app readwrite app/ --prefix",
    "user grant-role app app",
    "auth enable",
  ];
  for (const command of commands) await ctl.ok(command.split(" "));
}

export async function differenceChecks({ binary, dir: parent, report }: MigrationSuite): Promise<void> {
  const [Client, etcdctl] = await Promise.all([loadEtcd3(), tool("etcdctl")]);

  async function run(check: (world: World) => Promise<void>, dir: string): Promise<void> {
    // etcd ignores the variable, whereas it would reject the flag.
    const env = { ...cleanEnvironment(), ETCD_MEMORY_LIMIT: "128MiB" };
    const server = await ServerProcess.ready({
      binary,
      dir,
      env,
      flags: ["--bcrypt-cost=4", "--max-txn-ops=256"],
    });
    const hosts = `127.0.0.1:${server.clientPort}`;
    const clients: Etcd3[] = [];
    const connect = (username?: string) => {
      const auth = username === undefined ? undefined : { username, password };
      const client = new Client({ hosts, auth, grpcOptions: { "grpc.max_receive_message_length": -1 } });
      clients.push(client);
      return client;
    };

    try {
      await check({ binary, dir, server, ctl: new Ctl(etcdctl, hosts), connect });
    } finally {
      for (const client of clients) client.close();
      await server.kill();
    }
  }

  for (const [index, [name, check]] of Object.entries(checks).entries())
    await report.check(name, () => run(check, join(parent, String(index))), 600_000);
}
