import { mkdtempSync, rmSync, statSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { silentLogger } from "../lib/logger.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { openSqliteBackend } from "../storage/backend/sqlite/sqlite-backend.ts";
import { keepFilesFresh } from "./keep-fresh.ts";

it("renews an old database that has nothing to checkpoint", async (t) => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-fresh-"));
  const backend = await openSqliteBackend({ dir: join(dir, "store") });
  t.after(() => backend.close().then(() => rmSync(dir, { recursive: true })));
  await backend.renewFile?.();
  const longAgo = new Date(2020, 0);
  utimesSync(backend.file!, longAgo, longAgo);

  const timers = new FakeClock();
  const paths = { member: dir, stores: dir, log: dir };
  const member = { backend: () => backend, appliedIndex: () => 0, logger: silentLogger };
  keepFilesFresh({ ...paths, ...member, timers, wallMs: Date.now });
  timers.advance(3_000);

  await eventually("the database is recent", () => statSync(backend.file!).mtime > longAgo);
});
