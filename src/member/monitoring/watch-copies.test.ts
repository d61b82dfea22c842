import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { CopyWatch } from "./watch-copies.ts";

const hasInotify = process.platform === "linux" && Boolean(process.versions.bun || process.versions.deno);
const minuteMs = 60_000;

function watchedMember(t: TestContext) {
  const member = mkdtempSync(join(tmpdir(), "etclite-copies-"));
  const [db, stores] = [join(member, "snap", "db"), join(member, "snap", "etclite")];
  mkdirSync(stores, { recursive: true });
  writeFileSync(db, "guard");

  const clock = new FakeClock();
  const watch = new CopyWatch(silentLogger, clock);
  const started = watch.start(member, clock);
  t.after(() => {
    started!.stop();
    rmSync(member, { recursive: true });
  });

  const isReportedAfter = async (ms: number) => {
    await clock.advance(ms);
    return watch.notices.length > 0;
  };
  return { db, stores, isReportedAfter };
}

describe("a read of member/snap/db", { skip: !hasInotify && "needs inotify" }, () => {
  it("is reported for 25 hours, although the member syncs its directory", async (t) => {
    const { db, stores, isReportedAfter } = watchedMember(t);
    statSync(db);
    assert.ok(!(await isReportedAfter(minuteMs)));

    await nodeDisk.syncDir(stores);
    readFileSync(db);
    assert.ok(await isReportedAfter(minuteMs));
    assert.ok(await isReportedAfter(24 * 60 * minuteMs));
    assert.ok(!(await isReportedAfter(60 * minuteMs)));
  });

  it("is not reported if the databases are listed a few seconds later", async (t) => {
    const { db, stores, isReportedAfter } = watchedMember(t);
    readFileSync(db);
    assert.ok(!(await isReportedAfter(6000)));

    readdirSync(stores);
    assert.ok(!(await isReportedAfter(minuteMs)));
  });

  it("is not reported for ten minutes after they were listed", async (t) => {
    const { db, stores, isReportedAfter } = watchedMember(t);
    readdirSync(stores);
    assert.ok(!(await isReportedAfter(9 * minuteMs)));

    readFileSync(db);
    assert.ok(!(await isReportedAfter(2 * minuteMs)));

    readFileSync(db);
    assert.ok(await isReportedAfter(minuteMs));
  });
});
