/** Members catch up although a snapshot or a record in the store is corrupt. */
import assert from "node:assert/strict";
import type { Tables } from "../../../framework/memory-log-store.ts";
import type { SimMember } from "../../world/sim-member.ts";
import { type Scenario, type SimSharedLogCluster, smallLog } from "../sim-shared-log-cluster.ts";

const flipped = <T extends { readonly data: Uint8Array }>(row: T): T => ({
  ...row,
  data: row.data.map((byte, at) => (at === 10 ? byte ^ 1 : byte)),
});

const newest = ({ snapshots }: Tables) => snapshots.at(-1)!.upload;

/** Each has whether the store still holds another way to the end of the log, and the change. */
const faults: Record<string, [boolean, (tables: Tables) => Partial<Tables>]> = {
  "a bit of the newest snapshot is wrong": [
    true,
    (tables) => ({
      parts: tables.parts.map((part) => (part.upload === newest(tables) ? flipped(part) : part)),
    }),
  ],
  "the parts of the newest snapshot are missing": [
    true,
    (tables) => ({ parts: tables.parts.filter(({ upload }) => upload !== newest(tables)) }),
  ],
  "all snapshots are corrupt": [false, ({ parts }) => ({ parts: parts.map(flipped) })],
  "a record after the newest snapshot is corrupt": [
    false,
    ({ records }) => ({ records: records.with(-2, flipped(records.at(-2)!)) }),
  ],
};

async function joins(stage: SimSharedLogCluster, limitMs: number): Promise<void> {
  const member: SimMember = stage.add();
  await stage.until("the new member serves", () => member.isServing, limitMs);
  assert.equal(await stage.client.get(member, "k"), "last");
}

const newMembers: readonly Scenario[] = Object.entries(faults).map(([what, [hasFallback, change]]) => ({
  name: `starts a new member, and uploads a new snapshot, if ${what}`,
  size: 1,
  options: smallLog,
  async run(stage, leader) {
    const { client, database } = stage;
    await stage.snapshot(leader);
    await stage.snapshot(leader);
    for (const value of ["first", "last"]) await client.put(leader, "k", value);
    database.corrupt(change);
    const bad = newest(database.tables);
    await joins(stage, hasFallback ? 1_000 : 40_000);
    const isReplaced = () => newest(database.tables) !== bad && !database.tables.snapshots.at(-1)!.isSuspect;
    await stage.until("a new snapshot", isReplaced, 31_000);
    await joins(stage, 1_000);
  },
}));

export const corruption: readonly Scenario[] = [
  ...newMembers,
  {
    name: "brings a running follower past a corrupt record",
    size: 2,
    async run(stage, leader, follower) {
      follower.clock!.freeze();
      await stage.client.put(leader, "k", "v");
      stage.database.corrupt(({ records }) => ({ records: records.with(-1, flipped(records.at(-1)!)) }));
      const { incarnation } = follower;
      follower.clock!.thaw();
      await stage.until(
        "a restart",
        () => follower.incarnation !== incarnation && follower.isServing,
        40_000,
      );
      assert.equal(await stage.client.get(follower, "k"), "v");
    },
  },
];
