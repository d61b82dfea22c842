import assert from "node:assert/strict";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { BackendIoError, isStoreFull } from "../../errors.ts";
import { toBackendError, WriteErrors } from "./failures.ts";

const [full, failedWrite, failedSync] = [13, 778, 1034];

function takenForFull(...codes: number[]): boolean[] {
  const errors = new WriteErrors(join(tmpdir(), "etclite-missing", "store.db"));
  const errorOf = (errcode: number) =>
    Object.assign(new Error("failed"), { code: "ERR_SQLITE_ERROR", errcode });
  return codes.map((code) => isStoreFull(errors.convert(errorOf(code))));
}

it("takes only the first failed writes without a known cause for a full disk", () => {
  const writes = [failedWrite, failedWrite, failedWrite];
  assert.deepEqual(takenForFull(...writes, failedWrite), [true, true, true, false]);
  assert.deepEqual(takenForFull(...writes, full, failedWrite), [true, true, true, true, true]);
});

it("reports each failure that shows nothing about the contents as an I/O error", () => {
  for (const name of [
    "PERM",
    "BUSY",
    "NOMEM",
    "READONLY",
    "CANTOPEN",
    "CANTOPEN_ISDIR",
    "PROTOCOL",
    "IOERR_LOCK",
  ]) {
    const error = Object.assign(new Error("failed"), { code: `SQLITE_${name}` });
    assert.ok(toBackendError(error, "") instanceof BackendIoError, name);
  }
});

it("never takes a failed sync for a full disk", () => {
  assert.deepEqual(takenForFull(full, failedSync), [true, false]);
});
