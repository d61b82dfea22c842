import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { MissingDiskError } from "../../runtime/files/mounts.ts";
import type { AuditFiles } from "./audit-files.ts";
import { DeferredFiles } from "./deferred-files.ts";

function setUp() {
  const seen = { opens: 0, closes: 0 };
  const close = async () => {
    seen.closes++;
    return 0;
  };
  const output = { droppedLines: 0, write() {}, close };
  const files: AuditFiles = {
    changes: output,
    denials: output,
    startFile: () => false,
    linesAt: async () => [],
  };

  const clock = new FakeClock();
  const attempts: PromiseWithResolvers<AuditFiles>[] = [];
  const open = () => {
    attempts.push(Promise.withResolvers());
    return attempts.at(-1)!.promise;
  };
  const deferred = new DeferredFiles({ open, onOpen: () => seen.opens++, clock });
  return { deferred, started: deferred.start(), attempts, files, clock, seen };
}

describe("the files of the audit log", () => {
  it("are opened once their disk is mounted", async () => {
    const { deferred, started, attempts, files, clock, seen } = setUp();
    attempts[0]!.reject(new MissingDiskError("/mnt/audit", { point: "/mnt", listedIn: "fstab" }));
    await started;
    assert.match(deferred.problem!, /is not mounted at \/mnt/);

    await clock.advance(5_000);
    attempts[1]!.reject(new Error("read-only"));
    await settle();
    assert.equal(deferred.problem, "read-only");

    await clock.advance(5_000);
    attempts[2]!.resolve(files);
    await settle();
    assert.deepEqual([deferred.problem, deferred.files, seen.opens], [undefined, files, 1]);
  });

  it("delay the start for 5 s if their disk does not respond, and are opened when it does", async () => {
    const { deferred, started, attempts, files, clock, seen } = setUp();
    await clock.advance(5_000);
    await started;
    assert.match(deferred.problem!, /does not respond/);

    await clock.advance(60_000);
    assert.equal(attempts.length, 1);
    attempts[0]!.resolve(files);
    await settle();
    assert.deepEqual([deferred.problem, deferred.files, seen.opens], [undefined, files, 1]);
  });

  it("are closed if they open after the member has stopped", async () => {
    const { deferred, attempts, files, clock, seen } = setUp();
    await clock.advance(5_000);
    await deferred.close();

    attempts[0]!.resolve(files);
    await settle();
    assert.deepEqual(seen, { opens: 0, closes: 2 });
  });

  it("fail the start for any other reason, and are not tried again", async () => {
    const { started, attempts, clock } = setUp();
    attempts[0]!.reject(new Error("permission denied"));
    await assert.rejects(started, /permission denied/);

    await clock.advance(60_000);
    assert.equal(attempts.length, 1);
  });
});
