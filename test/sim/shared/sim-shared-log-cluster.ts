/** A healthy cluster on a shared log, and the steps that scenarios have in common. */
import assert from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  PutRequestSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { bytesOf } from "../clients/workload.ts";
import { ClusterClient } from "../scenarios/cluster-client.ts";
import type { SimMember } from "../world/sim-member.ts";
import type { SharedBug } from "./bugs.ts";
import { SharedWorld, type SharedWorldOptions } from "./shared-world.ts";

export interface Scenario {
  readonly name: string;
  /** The number of members. Default: 3. */
  readonly size?: number;
  readonly options?: Partial<SharedWorldOptions>;
  /** The bugs with which the scenario must fail, each with the expected message. */
  readonly detects?: readonly (readonly [SharedBug, RegExp])[];
  /** `leader` leads at the start. The members beyond `size` are undefined. */
  run(stage: SimSharedLogCluster, leader: SimMember, second: SimMember, third: SimMember): Promise<void>;
}

/** Rejects with the first violation of a check or, failing that, with the scenario's own error. */
export async function play({ size = 3, options, run }: Scenario, bug?: SharedBug): Promise<void> {
  const stage = new SimSharedLogCluster({ seed: 1, ...options, bug });
  try {
    const members: SimMember[] = [];
    while (members.length < size) members.push(await stage.serving(stage.add()));
    await stage.run(300);
    assert.equal(stage.cluster.leader, members[0]);
    await run(stage, members[0]!, members[1]!, members[2]!);
    stage.check.compare(stage.cluster.members);
  } finally {
    stage.runner.throwIfFailed();
  }
}

/** What a watcher has observed so far. */
export interface Watched {
  compactRevision?: number;
  /** The error that ended the stream. */
  error?: string;
}

export class SimSharedLogCluster extends SharedWorld {
  readonly client = new ClusterClient(this.cluster);

  get nowMs(): number {
    return this.cluster.events.nowMs;
  }

  run(ms: number): Promise<void> {
    return this.runner.runUntil(this.nowMs + ms);
  }

  /** Advances time in steps of 1 ms until `isTrue` holds. */
  async until(what: string, isTrue: () => boolean, limitMs = 10_000): Promise<void> {
    for (const endMs = this.nowMs + limitMs; !isTrue(); await this.run(1))
      if (this.nowMs >= endMs) throw new Error(`not within ${limitMs} ms: ${what}`);
  }

  async serving(member: SimMember): Promise<SimMember> {
    await this.until(`${member.name} serves`, () => member.isServing && member.server!.hasLeader, 20_000);
    return member;
  }

  /** Waits until `follower` knows a leader other than `old`. */
  newLeader(follower: SimMember, old: SimMember, limitMs?: number): Promise<void> {
    const { log } = follower.server!;
    return this.until("a new leader", () => follower.server!.hasLeader && log.leader !== old.id, limitMs);
  }

  /** Cuts the links between `member` and all other members. */
  isolate(member: SimMember): void {
    const { network, members } = this.cluster;
    for (const other of members.filter((one) => one !== member)) {
      network.cut(member, other);
      network.cut(other, member);
    }
  }

  /**
   * Sends a put without advancing time. Resolves to "ok", to the error's message, or to the kind of transport
   * failure.
   */
  async startPut(member: SimMember, key: string, value = "v", requiresLeader = false): Promise<string> {
    const request = toBinary(
      PutRequestSchema,
      create(PutRequestSchema, { key: bytesOf(key), value: bytesOf(value) }),
    );
    const metadata = new Map(requiresLeader ? [["hasleader", "true"]] : []);
    const result = await this.client.network.call(member, "/etcdserverpb.KV/Put", request, metadata);
    return result.kind === "error" ? result.error.message : result.kind === "response" ? "ok" : result.kind;
  }

  /** Ends the leader's term by breaking its connection during an append, and waits for its next one. */
  async interruptTerm(leader: SimMember): Promise<void> {
    const { log } = leader.server!;
    const { term } = log;
    this.database.beforeNext(leader, "append", () => ({ isReset: true }));
    void this.startPut(leader, "interrupted");
    await this.until("a new term", () => log.isLeader && log.term > term);
  }

  /** Writes enough to make a snapshot due. */
  async fillLog(leader: SimMember): Promise<void> {
    const bytes = (this.database.tables.snapshots.at(-1)?.bytes ?? 0) + 2_000;
    await this.client.put(leader, "filler", "x".repeat(bytes));
  }

  /** Makes the leader publish a snapshot and trim the log. Needs `smallLog`. */
  async snapshot(leader: SimMember): Promise<void> {
    const before = this.database.tables.snapshots.at(-1);
    await this.fillLog(leader);
    await this.until("a snapshot", () => this.database.tables.snapshots.at(-1) !== before);
    await this.run(20);
  }

  /** Watches all keys, with clientv3's WithRequireLeader. */
  watch(member: SimMember, startRevision = 0n): Watched {
    const watched: Watched = {};
    const ends = {
      onMessage(bytes: Uint8Array) {
        const { canceled, compactRevision } = fromBinary(WatchResponseSchema, bytes);
        if (canceled) watched.compactRevision = Number(compactRevision);
      },
      onEnd(error: Error | string | undefined) {
        watched.error = error instanceof Error ? error.message : String(error);
      },
    };
    const value = { key: bytesOf("a"), rangeEnd: Uint8Array.of(0), startRevision };
    const request = create(WatchRequestSchema, { requestUnion: { case: "createRequest", value } });
    this.client.network
      .open(member, "/etcdserverpb.Watch/Watch", ends, new Map([["hasleader", "true"]]))
      .send(toBinary(WatchRequestSchema, request));
    return watched;
  }

  /** The names in the member list, sorted. */
  async listed(member: SimMember): Promise<string[]> {
    const { members } = await this.client.call(member, "memberList", { linearizable: true });
    return members.map(({ name }) => name).sort();
  }
}

/** The options of a scenario with snapshots. */
export const smallLog = { settings: { logBytesMax: 2_000 } };
