import assert from "node:assert/strict";
import { it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { silentLogger } from "../../../lib/testing/silent-logger.ts";
import { type CheckResult, type CorruptionRecord, storedAlarm } from "../../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import type { BaseRequest } from "../auto/protocol.ts";
import { BaseSender, type BaseSenderOptions } from "./send-base.ts";

/** Requests a base from a member whose check has this result. Returns the refusal, and the member's steps. */
async function requestBase(result: CheckResult) {
  const steps: string[] = [];
  const records: CorruptionRecord[] = [];
  const append = async (record: CorruptionRecord) => void records.push(record);
  const member = { clientUrls: ["http://peer"] };
  const machine = {
    cluster: { id: 1n, localId: 1n, member: () => member, members: () => [member] },
    appliedIndex: 1,
    alarms: { list: () => [] },
    scheduler: { toPromise: async () => {} },
    storage: {
      backend: { name: "store", check: async () => result, corruptionJournal: { append } },
      store: { hashByRevision: () => steps.push("hash") },
    },
    snapshot: async () => ({
      position: { appliedIndex: 1, appliedTerm: 1 },
      close: () => steps.push("snapshot"),
    }),
  };
  const onFatal = (error: Error) => {
    assert.ok(error instanceof BackendCorruptError);
    steps.push(storedAlarm(records) === undefined ? "stop" : "stop with an alarm");
  };
  const peers = { activeSinceMs: () => undefined, sendSnapshot: (_: unknown, done: () => void) => done() };
  const sender = new BaseSender({
    machine,
    peers,
    onFatal,
    logger: silentLogger,
  } as unknown as BaseSenderOptions);

  const request = { clusterId: 1n, memberId: 2n, indexMin: 0, nonce: "nonce" } as BaseRequest;
  while (sender.request(request) === undefined) await nextIteration();
  return { steps, refusal: sender.request(request)! };
}

it("sends an intact database without hashing it", async () => {
  assert.deepEqual((await requestBase({ kind: "intact" })).steps, ["snapshot"]);
});

it("lets the hash decide if rows are unreadable, or the check has not run", async () => {
  for (const kind of ["unreadable", "not run"] as const)
    assert.deepEqual((await requestBase({ kind, problem: "row 1" })).steps, ["hash", "snapshot"]);
});

it("sends no inconsistent database, and stops once it has stored the alarm", async () => {
  const { steps, refusal } = await requestBase({ kind: "inconsistent", problem: 'cur "secret": differs' });
  assert.deepEqual(steps, ["stop with an alarm"]);
  assert.equal(refusal.isUnfit, false);
  assert.doesNotMatch(refusal.reason, /secret/);
});
