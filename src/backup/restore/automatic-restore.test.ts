/** The `backup` suite executes the failure table on running members. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../lib/logger.ts";
import { readCatalog } from "../catalog.ts";
import { beginMs, TestBackup } from "../testing/test-backup.ts";
import {
  type AutomaticRestoreOptions,
  isTargetEmpty,
  quietMs,
  restoreAutomatically,
} from "./automatic-restore.ts";

describe("automatic restore", () => {
  it("takes a target for empty only if it has no data, restorable or not", async () => {
    const isEmpty = (...files: string[]) => {
      const backup = new TestBackup();
      backup.timeline({});
      backup.timeline({}, ...files);
      return isTargetEmpty(backup.target);
    };
    assert.equal(await isEmpty(), true);
    assert.equal(await isEmpty("snapshot 1"), false);
    assert.equal(await isEmpty("entries 11-20"), false);
  });

  it("counts a snapshot without keys, which may hold users, unless it is too small to be one", async () => {
    const backup = new TestBackup();
    backup.timeline({}, "snapshot 0");
    assert.equal(await isTargetEmpty(backup.target), true);
    backup.target.files.set([...backup.target.files.keys()].at(-1)!, new Uint8Array(16_384));
    assert.equal(await isTargetEmpty(backup.target), false);
  });

  it("does not wait for hours beside a backup that stopped long ago", async () => {
    const backup = new TestBackup();
    backup.timeline({}, "snapshot 1 @0");
    const [catalog, hourMs] = [await readCatalog(backup.target), 3_600_000];
    assert.equal(quietMs(catalog, hourMs, beginMs + 24 * hourMs), 30_000);
    assert.equal(quietMs(catalog, hourMs, beginMs + hourMs), 2 * hourMs);
    assert.equal(quietMs(catalog, hourMs, 0), 3 * hourMs, "the clock is not set");
  });

  it("announces its wait for an outage, which may never end", async () => {
    const cancel = new AbortController();
    const options: Partial<AutomaticRestoreOptions> = {
      openTarget: (wait) => wait("unreachable", 0, 0).then(() => assert.fail("the wait has ended")),
      waysOut: {},
      onWait: () => cancel.abort(),
    };
    const control = { signal: cancel.signal, logger: silentLogger, report() {}, async whenAllEmpty() {} };

    await restoreAutomatically(options as AutomaticRestoreOptions, control);
    assert.equal(cancel.signal.aborted, true);
  });
});
