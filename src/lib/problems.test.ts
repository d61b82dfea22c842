import assert from "node:assert/strict";
import { it } from "node:test";
import { Problems } from "./problems.ts";

it("lists a problem with its age until it ends, the critical ones first", () => {
  let [nowMs, rejected] = [0, 0];
  const problems = new Problems({ monotonicMs: () => nowMs });
  const listAfter = (ms: number) => {
    nowMs += ms;
    return problems.list().map(({ kind, ageMs }) => `${kind} ${ageMs}`);
  };
  problems.observeCount("memory", () => rejected, "rejects clients");
  assert.deepEqual(listAfter(0), []);
  rejected++;
  problems.set({ kind: "disk-full", text: "disk is full" });
  assert.deepEqual(listAfter(5), ["disk-full 5", "memory 0"]);
  problems.set({ kind: "disk-full", text: undefined });
  assert.deepEqual(listAfter(59_000), ["memory 59000"]);
  assert.deepEqual(listAfter(1_000), []);
});

it("leaves out a problem that is usual at first, until it has lasted", () => {
  let nowMs = 0;
  const problems = new Problems({ monotonicMs: () => nowMs });
  problems.set({ kind: "backup", text: "lags", isUsualAtFirst: true });
  problems.set({ kind: "audit-log", text: "drops" });
  const texts = () => problems.listUnusual().map(({ text }) => text);

  assert.deepEqual(texts(), ["drops"]);
  nowMs = 30_000;
  assert.deepEqual(texts(), ["lags", "drops"]);
});
