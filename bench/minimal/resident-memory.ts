/**
 * The peak RSS of a process that has a member's outline but none of its code: it exchanges small messages over a socket, and
 * a second thread writes them to SQLite. Run it with `bun`.
 */
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { sqliteDriver } from "../../src/runtime/sqlite-driver.ts";

const messages = 30_000;
const messagesPerWrite = 1000;

const report = (stage: string) =>
  console.log(`${Math.round(process.resourceUsage().maxRSS / 1024)} MiB ${stage}`);

if (isMainThread) {
  const server = createServer((socket) => socket.pipe(socket)).listen(0, "127.0.0.1");
  await once(server, "listening");
  report("with a listening socket");
  const dir = mkdtempSync(join(tmpdir(), "etclite-bench-"));
  const worker = new Worker(new URL(import.meta.url), { workerData: join(dir, "store.db") });
  await once(worker, "message");
  report("with a second thread and SQLite");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  for (let sent = 0; sent < messages; ) {
    const batch: Uint8Array[] = [];
    for (; batch.length < messagesPerWrite; sent++) {
      client.write(Buffer.alloc(256, sent));
      batch.push((await once(client, "data"))[0]);
    }
    worker.postMessage(batch);
    await once(worker, "message");
  }
  report(`after ${messages} messages of 256 bytes`);
  rmSync(dir, { recursive: true });
  process.exit();
} else {
  const db = (await sqliteDriver()).open(workerData, { readOnly: false });
  db.exec("PRAGMA journal_mode = WAL; CREATE TABLE log (value BLOB)");
  const insert = db.prepare("INSERT INTO log VALUES (?)");
  parentPort!.on("message", (batch: Uint8Array[]) => {
    db.exec("BEGIN");
    for (const value of batch) insert.run(value);
    db.exec("COMMIT");
    parentPort!.postMessage("written");
  });
  parentPort!.postMessage("ready");
}
