import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { HistoryBuilder } from "../testing/history-builder.ts";
import { openSqliteBackend } from "./sqlite-backend.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-lock-"));
after(() => rmSync(root, { recursive: true, force: true }));

const newDir = () => mkdtempSync(join(root, "store-"));
const options = { skip: process.platform !== "linux" && "needs /proc", timeout: 120_000 };

/** The type of this process's lock on `file`, as the kernel reports it: "READ" or "WRITE". */
function lockOn(file: string): string | undefined {
  const pattern = new RegExp(
    `POSIX +ADVISORY +(\\w+) \\d+ \\w+:\\w+:${statSync(file, { bigint: true }).ino} `,
  );

  // Unlike /proc/locks, these files skip no line while other processes change their locks.
  for (const descriptor of readdirSync("/proc/self/fdinfo")) {
    try {
      const found = pattern.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8"));
      if (found) return found[1];
    } catch {
      // The descriptor has been closed since it was listed.
    }
  }
  return undefined;
}

function putMany(history: HistoryBuilder): HistoryBuilder {
  for (let at = 0; at < 500; at++) history.put(`key ${at}`, "v".repeat(at % 10 === 0 ? 10_000 : 1_000));
  return history;
}

describe("the lock on the database", options, () => {
  for (const isBulkLoad of [false, true]) {
    it(`outlasts every operation${isBulkLoad ? " after a bulk load" : ""}`, async (t) => {
      const store = await openSqliteBackend({ dir: newDir(), isBulkLoad });
      t.after(() => store.close());
      const history = putMany(new HistoryBuilder());
      await store.write({ ...history.memtable(), isImport: isBulkLoad });

      const operations = {
        sync: () => store.sync(),
        write: () => store.write(putMany(history).compactTo(900).memtable()),
        compact: () => store.compact(900 as Revision),
        defragment: () => store.defragment(true),
        dropCaches: () => store.dropCaches(),
        releaseMemory: () => store.releaseMemory(),
        read: () => store.history({ revision: 0 as Revision, sub: 0 }, 1_000, 1e7),
      };
      for (const [name, run] of Object.entries(operations)) {
        await run();
        assert.ok(lockOn(store.file), `after ${name}`);
      }
    });
  }
});
