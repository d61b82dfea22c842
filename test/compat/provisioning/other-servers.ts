/** Runs the commands that read keys on earlier versions of etcd, through etcd's proxy, and on kine. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { Daemon } from "../../framework/daemon.ts";
import { freePort } from "../../framework/ports.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { type ToolName, tool } from "../../framework/tools.ts";
import { Ctl, entries } from "../../integration/provisioning/site.ts";

/** The first run builds the servers. */
const timeout = 3_600_000;

/** Resolves to the server's address. */
type Start = (stops: AsyncDisposableStack) => Promise<string>;

const etcdOf =
  (name: ToolName): Start =>
  async (stops) => {
    const server = await ServerProcess.ready({ binary: await tool(name), dir: scratchDir(name) });
    stops.defer(() => server.kill());
    return `127.0.0.1:${server.clientPort}`;
  };

async function startDaemon(stops: AsyncDisposableStack, name: ToolName, args: string[], readyText: string) {
  const dir = scratchDir(name);
  const daemon = new Daemon(await tool(name), args, join(dir, "log"), dir);
  stops.defer(() => daemon.stop());
  await eventually(`${name} listens`, () => daemon.log().includes(readyText));
}

const proxy: Start = async (stops) => {
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [`--endpoints=${await etcdOf("etcd")(stops)}`, `--listen-addr=${address}`];
  await startDaemon(stops, "etcd", ["grpc-proxy", "start", ...flags], "listening for gRPC proxy");
  return address;
};

const kine: Start = async (stops) => {
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [`--listen-address=${address}`, "--metrics-bind-address=0"];
  await startDaemon(stops, "kine", flags, "Kine available");
  return address;
};

/** `confirmsEnd` is whether the server can tell that a missing key has no further events. */
const servers = [
  { name: "etcd 3.4.13", start: etcdOf("etcd-3.4"), confirmsEnd: false },
  { name: "etcd 3.5", start: etcdOf("etcd-3.5"), confirmsEnd: true },
  { name: "etcd 3.6", start: etcdOf("etcd-3.6"), confirmsEnd: true },
  { name: "etcd's proxy", start: proxy, confirmsEnd: false },
  { name: "kine", start: kine, confirmsEnd: true },
];

const linesOf = (text: string): string[] => text.split("\n").slice(0, -1);
const isOwn = (key: string): boolean => key.startsWith("site");

async function checkListings(ctl: Ctl): Promise<void> {
  const before = await ctl.revision();
  const keys = entries("site", 250).map(({ key }) => key);
  for (const key of keys) await ctl.run(`put ${key} v`);

  for (const line of ["export", `export --rev=${await ctl.revision()}`, "export site"]) {
    const exported = JSON.parse(await ctl.run(line)).map(({ key }: { key: string }) => key);
    assert.deepEqual(exported.filter(isOwn), keys, line);
  }
  assert.deepEqual(linesOf(await ctl.run("ls")).filter(isOwn), keys);
  assert.deepEqual(
    linesOf(await ctl.run(`diff ${before}`)),
    keys.map((key) => `+ ${key} = v`),
  );
}

async function checkHistory(ctl: Ctl, confirmsEnd: boolean): Promise<void> {
  const valuesIn = (text: string) => linesOf(text).map((line) => line.split(" ").at(-1));
  for (const value of ["one", "two", "three"]) await ctl.run(`put /key ${value}`);
  assert.deepEqual(valuesIn(await ctl.run("history /key")), ["one", "two", "three"]);
  assert.deepEqual(valuesIn(await ctl.run("history /key --limit=2")), ["two", "three"]);

  // kine deletes only in Kubernetes' transaction.
  await ctl.run("txn", { input: "\nget /key\ndel /key\n\n\n" });
  await ctl.run("put /other value");
  const histories = { "/key": ["one", "two", "three", "deleted"], "/never": [] };
  for (const [key, values] of Object.entries(histories)) {
    const { status, out, err } = await ctl.try(`history ${key} --command-timeout=${confirmsEnd ? 20 : 3}s`);
    assert.deepEqual(valuesIn(out), values, err);
    assert.equal(status, confirmsEnd ? 0 : 1, err);
    if (!confirmsEnd) assert.match(err, /the history may be incomplete/);
  }
}

describe("the commands that read keys", () => {
  for (const { name, start, confirmsEnd } of servers) {
    it(`are complete, or fail, on ${name}`, { timeout }, async () => {
      await using stops = new AsyncDisposableStack();
      const ctl = new Ctl(`--endpoints=${await start(stops)}`);
      await checkHistory(ctl, confirmsEnd);
      await checkListings(ctl);
    });
  }
});
