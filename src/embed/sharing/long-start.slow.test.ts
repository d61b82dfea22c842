/** Starts that find a holder whose own start outlasts their time limit. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { freePort } from "../../../test/framework/ports.ts";
import { cluster } from "../../client/entry/methods.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { Etcd, type EtcdOptions } from "../index.ts";
import { newDataDir, newDir, StoreProcess } from "../testing/store-process.ts";

const posix = { timeout: 180_000, skip: process.platform === "win32" && "needs POSIX" };
/** A restore first waits for three times this delay, which exceeds the limit of a start. */
const backupDelayMs = 6_500;

/** Returns the options of a store that has lost its data directory, and whose backup has a key. */
async function loseData(): Promise<EtcdOptions> {
  const options = { dataDir: newDataDir(), backupTo: newDir(), backupDelayMs };
  await using etcd = await Etcd.start(options);
  await etcd.client.kv.put("key", "restored");

  const hasSnapshot = () => /^etclite_backup_snapshots_total [1-9]/m.test(etcd.metrics());
  await eventually("the first snapshot", hasSnapshot, { timeoutMs: 60_000 });
  return { ...options, dataDir: newDataDir() };
}

/** Returns the options of a store that halts at its start. */
async function corruptData(): Promise<EtcdOptions> {
  const dataDir = newDataDir();
  await (await Etcd.start({ dataDir })).close();

  const database = readdirSync(dataDir, { recursive: true, encoding: "utf8" }).find((name) =>
    name.endsWith("store.db"),
  );
  writeFileSync(join(dataDir, database!), "corrupt".repeat(1_000));
  return { dataDir, recovery: "manual" };
}

/** Returns the options of a store that has a second voter, but no peer port. Its start never ends. */
async function losePeer(): Promise<EtcdOptions> {
  const dataDir = newDataDir();
  const url = `http://127.0.0.1:${await freePort()}`;
  const urls = { listenPeerUrls: url, initialAdvertisePeerUrls: url, initialCluster: `default=${url}` };
  await using etcd = await Etcd.start({ dataDir, ...urls });

  await etcd.client.raw.unary(cluster.memberAdd, { peerURLs: ["http://127.0.0.1:1"] });
  return { dataDir };
}

/** Starts a holder with a signal in this thread, and resolves when it has published its record. */
async function startWithSignal(options: EtcdOptions): Promise<AsyncDisposable> {
  const cancel = new AbortController();
  const started = Etcd.start({ ...options, signal: cancel.signal }).catch(() => undefined);
  await eventually("the holder's record", () => existsSync(join(options.dataDir!, "processes", "holder")));

  const stop = async () => {
    cancel.abort();
    await (await started)?.close();
  };
  return { [Symbol.asyncDispose]: stop };
}

async function readInAnotherProcess(options: EtcdOptions): Promise<unknown> {
  await using worker = await StoreProcess.start(options);
  return await worker.run('return (await kv.get("key"))?.value');
}

async function readInThisThread(options: EtcdOptions): Promise<unknown> {
  await using etcd = await Etcd.start(options);
  return (await etcd.client.kv.get("key"))?.value;
}

async function outwaitsRestore(): Promise<void> {
  const options: EtcdOptions = { ...(await loseData()), recovery: "automatic" };
  await using _holder = await startWithSignal(options);

  const values = await Promise.all([readInAnotherProcess(options), readInThisThread(options)]);
  assert.deepEqual(values, ["restored", "restored"]);
}

async function keepsLimitIfOperatorIsNeeded(options: EtcdOptions): Promise<void> {
  await using _holder = await startWithSignal(options);

  const starts = [readInAnotherProcess(options), readInThisThread(options)];
  await Promise.all(starts.map((start) => assert.rejects(start, { name: "DirInUseError" })));
}

it("a start outwaits a restore, but not a holder that waits for an operator", posix, async () => {
  await Promise.all([
    outwaitsRestore(),
    loseData().then(keepsLimitIfOperatorIsNeeded),
    corruptData().then(keepsLimitIfOperatorIsNeeded),
    losePeer().then(keepsLimitIfOperatorIsNeeded),
  ]);
});

it("every worker gets the error of a store that needs an operator", posix, async () => {
  const options = await loseData();
  const error = { name: "StartError", message: /may have a backup/ };
  await Promise.all([1, 2, 3].map(() => assert.rejects(StoreProcess.start(options), error)));
});
