/** Runs clients through `grpc-proxy start`, in front of the binary under test and in front of etcd. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec, killOnExit } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import type { Report } from "../../framework/report.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl } from "./etcdctl/ctl.ts";
import { kvChecks } from "./etcdctl/kv.ts";
import { leaseChecks } from "./etcdctl/lease.ts";
import { txnChecks } from "./etcdctl/txn.ts";
import { watchChecks } from "./etcdctl/watch.ts";
import { goClient } from "./external-clients.ts";

export interface ProxySuite {
  /** Runs the proxy, and the server in the first of the two rounds. */
  readonly binary: string;
  readonly dir: string;
  readonly newReport: (prefix: string) => Report;
  /** Regular expression that selects checks by name. */
  readonly run: string | undefined;
}

export async function proxyChecks(suite: ProxySuite): Promise<void> {
  await checksAgainst("etclite", suite.binary, suite);
  await checksAgainst("etcd", await tool("etcd"), suite);
}

async function checksAgainst(name: string, serverBinary: string, suite: ProxySuite): Promise<void> {
  const { binary, newReport } = suite;
  const dir = join(suite.dir, name);
  const flags = ["--watch-progress-notify-interval=500ms", "--bcrypt-cost=4"];
  const server = await ServerProcess.ready({ binary: serverBinary, dir, flags });
  // Raise the proxy's limit, so that the server is the one that rejects oversized requests.
  const proxy = await ProxyProcess.start(binary, dir, server, ["--max-send-bytes=4194304"]);
  const namespaced = await ProxyProcess.start(binary, dir, server, ["--namespace=inside/"]);
  try {
    const report = newReport(`proxy to ${name}:`);
    const etcdctl = await tool("etcdctl");
    const ctl = new Ctl(etcdctl, proxy.address);
    const context = { ctl, server, report };
    for (const checks of [kvChecks, txnChecks, watchChecks, leaseChecks]) await checks(context);
    await goChecks(proxy, report, suite.run);
    await sharingChecks(context, proxy);
    await namespaceChecks(context, new Ctl(etcdctl, namespaced.address));
    await authChecks(context);
    await report.check("the proxy exits on SIGTERM", async () => assert.equal(await proxy.stop(), 0), 10_000);
  } finally {
    for (const one of [proxy, namespaced]) await one.stop();
    await server.stop(5_000).catch(() => undefined);
  }
}

interface ProxyContext {
  readonly ctl: Ctl;
  readonly server: ServerProcess;
  readonly report: Report;
}

/** Go client checks that need the real member list. */
const unsupportedByProxy = ["alarms and members"];

async function goChecks(proxy: ProxyProcess, report: Report, run: string | undefined): Promise<void> {
  const { binary, args } = await goClient();
  let isDone = false;
  const onLine = (line: string): void => {
    if (line === "DONE") isDone = true;
    else if (unsupportedByProxy.some((name) => line.startsWith(`FAIL ${name}`))) {
      report.skipped(line.slice(5).split(": ")[0] as string, "a proxy lists proxies as the members");
    } else report.countLine(line);
  };
  const result = await exec(binary, [...args, proxy.address, ...(run === undefined ? [] : [run])], {
    onLine,
    timeoutMs: 300_000,
  });
  if (!isDone)
    report.fail("the Go client runs to completion", `status ${result.status}\n${result.stderr.slice(-3000)}`);
}

async function sharingChecks({ ctl, server, report }: ProxyContext, proxy: ProxyProcess): Promise<void> {
  await report.check("watches from ten clients are coalesced into one", async () => {
    const watchers = async () => {
      const { body } = await httpGet(server.clientPort, "/metrics");
      return Number(/^etcd_debugging_mvcc_watcher_total (\d+)$/m.exec(body)?.[1]);
    };
    const before = await watchers();
    const watches = Array.from({ length: 10 }, () => ctl.start(["watch", "shared"]));
    const { body: own } = await httpGet(proxy.port, "/proxy/metrics");
    assert.match(own, /^etcd_grpc_proxy_watchers_coalescing_total \d+$/m);
    const sharing = async () => {
      const { body } = await httpGet(proxy.port, "/proxy/metrics");
      return /^etcd_grpc_proxy_watchers_coalescing_total 9$/m.test(body);
    };
    await eventually("all ten share a watch", sharing);
    await ctl.put("shared", "1");
    for (const watch of watches) assert.deepEqual(await watch.waitForLines(3), ["PUT", "shared", "1"]);
    assert.equal(await watchers(), before + 1);
    for (const watch of watches) await watch.stop();
  });
  await report.check("serves health, the server's metrics and the member list", async () => {
    assert.match((await httpGet(proxy.port, "/health")).body, /"health":"true"/);
    assert.match((await httpGet(proxy.port, "/proxy/health")).body, /"health":"true"/);
    assert.match((await httpGet(proxy.port, "/metrics")).body, /^etcd_server_has_leader 1$/m);
    assert.match(await ctl.ok(["member", "list"]), new RegExp(proxy.address));
  });
}

async function namespaceChecks({ ctl, report }: ProxyContext, namespaced: Ctl): Promise<void> {
  await report.check("a namespace: put, get, del and txn", async () => {
    await namespaced.put("n/a", "1");
    await ctl.put("n/a", "not seen inside");
    assert.equal(await namespaced.ok(["get", "--prefix", "n/"]), "n/a\n1\n");
    assert.equal(await ctl.ok(["get", "inside/n/a"]), "inside/n/a\n1\n");
    const input = 'value("n/a") = "1"\n\nput n/b 2\nget n/a\n\n\n';
    assert.equal(await namespaced.ok(["txn"], { input }), "SUCCESS\n\nOK\n\nn/a\n1\n");
    assert.equal(await namespaced.ok(["del", "", "--from-key"]), "2\n");
    assert.equal(await ctl.ok(["get", "n/a"]), "n/a\nnot seen inside\n");
  });
  await report.check("a namespace: watch and lock", async () => {
    const watch = namespaced.start(["watch", "--prefix", "w/"]);
    await eventually("the watch sees a key", async () => {
      await namespaced.put("w/1", "x");
      return watch.lines.length >= 3;
    });
    assert.deepEqual(watch.lines.slice(0, 3), ["PUT", "w/1", "x"]);
    await watch.stop();
    const holder = namespaced.start(["lock", "l"]);
    assert.match((await holder.waitForLines(1))[0] as string, /^l\/[0-9a-f]+$/);
    assert.equal((await ctl.kvs(["--prefix", "inside/l/"])).length, 1);
    await holder.stop();
  });
}

/** Must run last, because the other checks expect a server without authentication. */
async function authChecks({ ctl, report }: ProxyContext): Promise<void> {
  await report.check("permissions are enforced for reads, writes and watches", async () => {
    await ctl.ok(["user", "add", "root:root"]);
    await ctl.ok(["user", "grant-role", "root", "root"]).catch(async () => {
      await ctl.ok(["role", "add", "root"]);
      await ctl.ok(["user", "grant-role", "root", "root"]);
    });
    await ctl.ok(["user", "add", "ann:ann"]);
    await ctl.ok(["role", "add", "reader"]);
    await ctl.ok(["role", "grant-permission", "reader", "read", "auth/k"]);
    await ctl.ok(["user", "grant-role", "ann", "reader"]);
    await ctl.ok(["auth", "enable", "--user=root:root"]).catch(() => ctl.ok(["auth", "enable"]));
    try {
      await ctl.fails(["get", "auth/k"], /user name is empty/);
      await ctl.put("auth/k", "1", "--user=root:root");
      assert.equal(await ctl.ok(["get", "auth/k", "--user=ann:ann"]), "auth/k\n1\n");
      await ctl.fails(["put", "auth/k", "2", "--user=ann:ann"], /permission denied/);
      await ctl.fails(["get", "auth/other", "--user=ann:ann"], /permission denied/);
      const watches = ["root:root", "ann:ann"].map((user) =>
        ctl.start(["watch", "auth/k", `--user=${user}`]),
      );
      await eventually("both watches receive an event", async () => {
        await ctl.put("auth/k", "2", "--user=root:root");
        return watches.every(({ lines }) => lines.length >= 3);
      });
      for (const watch of watches) {
        assert.deepEqual(watch.lines.slice(0, 3), ["PUT", "auth/k", "2"]);
        await watch.stop();
      }
      const denied = ctl.start(["watch", "auth/other", "--user=ann:ann"]);
      await denied.exited;
      assert.match(denied.stderr, /permission denied/);
    } finally {
      await ctl.ok(["auth", "disable", "--user=root:root"]);
    }
  });
}

class ProxyProcess {
  readonly port: number;
  readonly address: string;
  readonly #child: ChildProcess;
  readonly #exited: Promise<number | null>;

  private constructor(child: ChildProcess, port: number) {
    this.port = port;
    this.address = `127.0.0.1:${port}`;
    this.#child = child;
    this.#exited = new Promise((resolve) => child.once("exit", resolve));
  }

  /** Resolves once the proxy is healthy. Rejects with the end of its log otherwise. */
  static async start(
    binary: string,
    dir: string,
    server: ServerProcess,
    flags: readonly string[],
  ): Promise<ProxyProcess> {
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    mkdirSync(dir, { recursive: true });
    const logFile = join(dir, `proxy-${port}.log`);
    const log = openSync(logFile, "a");
    const own = [`--endpoints=127.0.0.1:${server.clientPort}`, `--listen-addr=${address}`];
    const args = ["grpc-proxy", "start", ...own, `--advertise-client-url=${address}`, ...flags];
    const child = spawn(binary, args, { stdio: ["ignore", log, log], env: cleanEnvironment() });
    closeSync(log);
    killOnExit(child);
    const proxy = new ProxyProcess(child, port);
    const isHealthy = async () => {
      const response = await httpGet(port, "/health").catch(() => undefined);
      return response?.status === 200;
    };
    await eventually("the proxy is healthy", isHealthy).catch((error: Error) => {
      throw new Error(`${error.message}\n${readFileSync(logFile, "utf8").slice(-3000)}`);
    });
    return proxy;
  }

  /** Resolves to the exit status. */
  stop(): Promise<number | null> {
    this.#child.kill("SIGTERM");
    return this.#exited;
  }
}
