import assert from "node:assert/strict";
import { it } from "node:test";
import { type LeaveDependencies, stepDown } from "./leave.ts";

it("a corrupt leader transfers leadership to the healthy voter that lags least", async () => {
  const members = [
    { id: 2n, raftIndex: 50n, problem: "" },
    { id: 3n, raftIndex: 80n, problem: "" },
    { id: 4n, raftIndex: 90n, problem: "the disk is full" },
  ];
  const report = async ({ raftIndex, problem }: (typeof members)[number]) => ({
    status: { leader: 1n, raftIndex },
    problem,
  });

  const successors: bigint[] = [];
  await stepDown({
    cluster: { localId: 1n, members: () => members },
    peers: { report },
    log: { isLeader: true },
    moveLeader: async (to: bigint) => successors.push(to),
  } as unknown as LeaveDependencies);
  assert.deepEqual(successors, [3n]);
});
