/** Draws the rounds of the mix from the suite's cases. */
import assert from "node:assert/strict";
import type { Random } from "../../../../framework/random.ts";
import type { Case } from "../cases.ts";
import { gateway, grpc, type Protocol } from "../protocols.ts";
import { smallMemberCases } from "../small-member-cases.ts";

const callsPerRound = 10;

export interface Kind {
  readonly testCase: Case;
  readonly protocol: Protocol;
}

/** Equal calls, which are sent at once with those of the round's other groups. */
export interface Group extends Kind {
  readonly count: number;
}

export function kindOf(name: string, protocol = grpc): Kind {
  const testCase = smallMemberCases.find((each) => each.name === name);
  return { testCase: testCase ?? assert.fail(`there is no case "${name}"`), protocol };
}

export const lostSwap = kindOf("KV/Txn that loses a large compare-and-swap");

export const largeTransactions = [
  kindOf("KV/Txn of the most empty transactions"),
  kindOf("KV/Txn of the most gets"),
  kindOf("KV/Txn of the most puts with previous values"),
  kindOf("KV/Txn of the most puts of new keys"),
  kindOf("KV/Txn of the most puts of new keys", gateway),
];

/** The kinds that hold the most memory for their duration are drawn most often. */
const tiers = [
  {
    weight: 4,
    countMax: callsPerRound,
    kinds: [
      lostSwap,
      kindOf("KV/Range with the largest sorted response"),
      kindOf("KV/Txn with the largest response"),
      kindOf("KV/Txn that writes, with the largest response"),
    ],
  },
  {
    weight: 2,
    countMax: callsPerRound,
    kinds: [
      ...largeTransactions,
      kindOf("KV/Put"),
      kindOf("KV/Range of large values"),
      kindOf("KV/Range of small values, sorted"),
      kindOf("Lease/LeaseLeases"),
      kindOf("Lease/LeaseTimeToLive"),
    ],
  },
  {
    weight: 1,
    countMax: 2,
    kinds: [
      kindOf("KV/Range of small values"),
      kindOf("KV/RangeStream of large values"),
      kindOf("KV/DeleteRange"),
      kindOf("KV/Txn of the most range deletions with previous values"),
      kindOf("Maintenance/Hash"),
      kindOf("Maintenance/HashKV"),
      kindOf("Maintenance/Snapshot"),
    ],
  },
];

const choices = tiers.flatMap(({ weight, countMax, kinds }) =>
  kinds.flatMap((kind) => Array.from({ length: weight }, () => ({ kind, countMax }))),
);

/** Draws ten calls: from ten of one kind to one each of ten. */
export function drawRound(random: Random): Group[] {
  const groupSize = random.pick([1, 2, 3, 5, callsPerRound]);
  const groups: Group[] = [];

  let remaining = callsPerRound;
  while (remaining > 0) {
    const { kind, countMax } = random.pick(choices);
    const count = Math.min(groupSize, countMax, remaining);
    groups.push({ ...kind, count });
    remaining -= count;
  }
  return groups;
}

export const describeKind = ({ testCase, protocol }: Kind): string =>
  `${testCase.name} over ${protocol.name}`;
