import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex, Revision, Term } from "../../../lib/ids.ts";
import { bumpedTo } from "../../../state/snapshot/file-rows.ts";
import { MemoryBackend } from "../../../storage/backend/memory/memory-backend.ts";
import { type AuditRecord, currentRecords, lastWrittenRevision, unknownStart } from "./segments.ts";

/**
 * Each step is `MEMBER restore REVISION [BUMPED]`, `MEMBER join` or `MEMBER AUTHOR REVISION`, one second
 * after the one before.
 */
function authors(...steps: string[]): string {
  const logs = new Map<string, AuditRecord[]>();
  for (const [at, step] of steps.entries()) {
    const [member = "", word, number, bumped] = step.split(" ");
    const time = new Date(at * 1000).toISOString();
    const revision = word === "join" ? unknownStart : Number(number);
    const isMarker = word === "join" || word === "restore";
    const record = isMarker
      ? { time, start_revision: revision, ...(bumped && { bumped_to: Number(bumped) }) }
      : { time, revision, changes: word };
    logs.set(member, [...(logs.get(member) ?? []), record]);
  }
  return currentRecords([...logs.values()])
    .map(({ revision, changes }) => `${revision}:${changes}`)
    .sort()
    .join(" ");
}

describe("lastWrittenRevision", () => {
  it("ignores the revisions that a restore skipped", async () => {
    const backend = new MemoryBackend();
    const write = (key: string, revision: Revision) =>
      backend.write({
        versions: [{ ...bumpedTo(revision), key }],
        meta: [],
        appliedIndex: (backend.position.appliedIndex + 1) as RaftIndex,
        appliedTerm: 1 as Term,
        revision,
        compactRevision: (key === "" ? revision : 0) as Revision,
        isImport: true,
      });
    for (const revision of [2, 3, 7]) await write("k", revision as Revision);
    assert.equal(lastWrittenRevision(backend), 7);
    await write("", 1_000_000_007 as Revision);
    assert.equal(lastWrittenRevision(backend), 7);
  });
});

describe("currentRecords", () => {
  it("keeps the authors up to the restored revision and discards the abandoned ones", () => {
    assert.equal(authors("a old 2", "a old 3", "a old 4", "a restore 2", "a new 3"), "2:old 3:new");
  });

  it("discards the abandoned records of a member that rejoined a restored cluster", () => {
    assert.equal(authors("b old 2", "b old 3", "b old 4", "a restore 2", "b join", "b new 3"), "2:old 3:new");
  });

  it("keeps the records written before the last restored member started", () => {
    assert.equal(authors("b old 3", "a restore 2", "a new 3", "b restore 2"), "3:new");
  });

  it("keeps the records of a member that lost its data directory and rejoined", () => {
    assert.equal(authors("a one 2", "b two 3", "b join", "b three 4"), "2:one 3:two 4:three");
  });

  it("follows a second restore back to the original segment", () => {
    const original = ["a old 2", "a old 3", "a old 4", "a old 5"];
    assert.equal(
      authors(...original, "a restore 2", "a mistake 3", "a restore 4", "a new 5"),
      "2:old 3:old 4:old 5:new",
    );
  });

  it("does not look for a restored revision among those that a bump skipped", () => {
    assert.equal(
      authors("a old 3", "a old 4", "a restore 2 1002", "a mistake 1003", "a restore 4"),
      "3:old 4:old",
    );
  });

  it("follows a second restore from the restored segment, which another member extended", () => {
    const first = ["a old 3", "a old 4", "a restore 2", "b restore 2", "a new 3", "b new 4"];
    assert.equal(authors(...first, "a restore 4", "b restore 4"), "3:new 4:new");
  });
});
