import assert from "node:assert/strict";
import { it } from "node:test";
import { BackendClosedError } from "../../storage/backend/errors.ts";
import { committed, databaseOf, keysOf, logTo, walOf } from "../testing/member-log.ts";
import { surveyWal } from "./survey-wal.ts";
import { closingAt, readingUntil } from "./until-aborted.ts";

it("a shutdown fails the reads of the WAL, which then does not look shorter", async () => {
  const stopping = new AbortController();
  const whole = await walOf(committed(logTo(3)));
  const files = { ...whole, disk: readingUntil(stopping.signal, whole.disk) };
  assert.equal((await surveyWal(files))!.end.index, 3);

  stopping.abort(new Error("stopped"));
  await assert.rejects(surveyWal(files), /stopped/);
});

it("a shutdown closes a new database, also one that is created afterwards", async () => {
  const stopping = new AbortController();
  const before = closingAt(stopping.signal, await databaseOf(logTo(2)));
  assert.equal(keysOf(before), "k2");

  stopping.abort();
  const afterwards = closingAt(stopping.signal, await databaseOf(logTo(2)));
  for (const backend of [before, afterwards]) assert.throws(() => keysOf(backend), BackendClosedError);
});
