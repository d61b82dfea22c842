/**
 * Compaction, snapshots and leadership transfers on this member. It also runs maintenance on any member for
 * an operator who can reach only this one, as a browser behind a tunnel can: etcd's Defragment and MoveLeader
 * must be sent to the member that does the work.
 */

import { encodeCompactionRequest } from "../../codec/compaction.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import { type MemberId, noMember } from "../../lib/ids.ts";
import type { ReplicatedLog } from "../../replication/log.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { compaction } from "../../state/requests/kv/compaction.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import type { DatabaseSnapshot, SnapshotReader } from "../../state/snapshot/database-snapshot.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { MaintenanceTask, PeerQueries } from "../peers.ts";

export interface MemberMaintenanceOptions {
  readonly machine: StateMachine;
  readonly log: Pick<ReplicatedLog, "leader" | "isLeader" | "transferLeadership">;
  readonly peers: Pick<PeerQueries, "maintain">;
  readonly clock: Clock;
  readonly metrics: Pick<ServerMetrics, "backendSnapshotSeconds">;
  readonly server: {
    linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
    proposeAndWait<Request>(request: ProposedRequest<Request>): Promise<void>;
  };
}

export class MemberMaintenance {
  readonly #options: MemberMaintenanceOptions;

  constructor(options: MemberMaintenanceOptions) {
    this.#options = options;
  }

  /**
   * Transfers leadership to `target`.
   * @throws EtcdError
   */
  async moveLeader(target: MemberId): Promise<void> {
    return this.#options.log.transferLeadership(target);
  }

  /**
   * Proposes a compaction at `revision` and resolves when it is applied.
   * @throws EtcdError
   */
  compact(revision: number): Promise<void> {
    const request = { revision, physical: false };
    const bytes = encodeCompactionRequest(revision);
    return this.#options.server.proposeAndWait({ kind: compaction, bytes, request });
  }

  /** Opens a snapshot of the store in etcd's database file format. Rejects with etcd's errors. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    const { machine, clock, metrics } = this.#options;
    return machine.snapshot(reader).then((snapshot) => {
      const startMs = clock.monotonicMs();
      let isOpen = true;
      const close = () => {
        if (isOpen) metrics.backendSnapshotSeconds.observe((clock.monotonicMs() - startMs) / 1000);
        isOpen = false;
        snapshot.close();
      };
      return { ...snapshot, close };
    });
  }

  /**
   * Runs `task` on the member that must do it: the member to defragment, or the leader. The caller is already
   * authorized.
   * @throws EtcdError `memberNotFound`, `noLeader`, the member's own error, `Unimplemented` if the member
   *   runs etcd, or `Unavailable` if it does not respond.
   */
  async run(task: MaintenanceTask): Promise<void> {
    const { machine, log, peers } = this.#options;
    if (task.kind === "move-leader" && log.leader === noMember) throw errors.noLeader();
    const id = task.kind === "defragment" ? task.memberId : log.leader;
    if (id === machine.cluster.localId) return this.runHere(task);
    const member = machine.cluster.member(id);
    if (member === undefined) throw errors.memberNotFound();
    try {
      await peers.maintain(member, task);
    } catch (error) {
      if (error instanceof EtcdError) throw error;
      const name = member.name || "the member";
      throw new EtcdError(
        GrpcCode.unavailable,
        `etclite: ${name} does not respond: ${(error as Error).message}`,
      );
    }
  }

  /**
   * Runs `task` on this member, and never forwards it.
   * @throws EtcdError `memberNotFound` or `notLeader` if the task is for another member.
   */
  async runHere({ kind, memberId }: MaintenanceTask): Promise<void> {
    const { machine, log, server } = this.#options;
    if (kind === "move-leader") {
      if (!log.isLeader) throw errors.notLeader();
      return this.moveLeader(memberId);
    }
    if (memberId !== machine.cluster.localId) throw errors.memberNotFound();
    // A compaction that was requested through another member must free its pages here first.
    if (log.leader !== noMember)
      await new Promise<void>((resolve, reject) => server.linearizable(resolve, reject));
    await machine.storage.compaction.done(machine.storage.store.compactRevision);
    await machine.defragment();
  }
}
