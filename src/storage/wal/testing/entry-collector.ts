/** Collects the entries returned by a WAL reader. */
import assert from "node:assert/strict";
import type { EntryRun } from "../../../codec/entry-record.ts";
import { Reader } from "../../../codec/protowire-read.ts";
import { readEntry } from "../../../codec/raft-log.ts";
import type { Entry } from "../../../codec/raftpb/entry.ts";
import { formatEntries } from "./small-log.ts";

export class EntryCollector {
  readonly entries: Entry[] = [];
  readonly onRun = (run: EntryRun): void => {
    for (const entry of entriesOf(run)) this.entries.push(entry);
  };
  get text(): string {
    return formatEntries(this.entries);
  }
}

/** Decodes a run and asserts that its first and last indexes are correct. */
function entriesOf({ records, firstIndex, lastIndex }: EntryRun): Entry[] {
  const reader = new Reader(records.slice());
  const found: Entry[] = [];
  while (reader.more()) {
    assert.equal(reader.bytes[reader.at++], 2);
    const end = reader.enter();
    found.push(readEntry(reader));
    reader.leave(end);
  }
  assert.deepEqual([found[0]?.index, found.at(-1)?.index], [firstIndex, lastIndex]);
  return found;
}
