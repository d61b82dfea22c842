import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { LostEntriesError } from "../lib/assert.ts";
import { LostDataError, RepairWantedError } from "../lib/lost-data-error.ts";
import { DuplicateMemberError } from "../replication/raft/duplicate-member.ts";
import { BumpRequiredError } from "../replication/raft/revision-bump.ts";
import { RestartError } from "../replication/shared-log/restart-error.ts";
import { BackendCopyError, BackendCorruptError } from "../storage/backend/errors.ts";
import { failedWith } from "./failure.ts";

describe("failedWith", () => {
  it("takes the data for unusable only if the error shows that", () => {
    const cases = [
      [new BackendCorruptError("store.db", "page 1", "it is corrupt"), "corruption"],
      [new BackendCopyError("store.db", "page 1", "it is inconsistent"), "lost data"],
      [new LostEntriesError("the log has lost entries"), "lost data"],
      [new RestartError("the cache is outdated"), "lost data"],
      [
        new Error("the start has failed", { cause: new LostDataError("the member was removed") }),
        "lost data",
      ],
      [new BumpRequiredError(10), "needs bump"],
      [Object.create(DuplicateMemberError.prototype), "duplicate"],
      [new Error("the port is in use"), "other"],
      ["a string", "other"],
    ] as const;
    for (const [error, kind] of cases) assert.equal(failedWith(error, false).kind, kind, String(error));
  });

  it("lets only a member that has stopped for a repair serve its old data again", () => {
    assert.equal(failedWith(new RepairWantedError("a row is corrupt", 100), true).servedRevision, 100);

    const other = Object.assign(new LostDataError("the member was removed"), { revision: 100 });
    assert.equal(failedWith(other, true).servedRevision, undefined);
  });
});
