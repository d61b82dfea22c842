/**
 * Runs maintenance on any member for an operator who can reach only this one, as a browser behind a tunnel can. etcd's
 * Defragment and MoveLeader must be sent to the member that does the work.
 */
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Cluster } from "../../membership/cluster.ts";
import type { MaintenanceTask, PeerQueries } from "../peers.ts";

interface MaintainedServer {
  readonly cluster: Pick<Cluster, "localId" | "member">;
  readonly store: { readonly compactRevision: number };
  readonly isLeader: boolean;
  readonly hasLeader: boolean;
  raftStatus(): { readonly leader: MemberId };
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
  physicallyCompacted(revision: number): Promise<void>;
  defragment(): Promise<void>;
  moveLeader(target: MemberId): Promise<void>;
}

export class MemberMaintenance {
  readonly #server: MaintainedServer;
  readonly #peers: Pick<PeerQueries, "maintain">;

  constructor(server: MaintainedServer, peers: Pick<PeerQueries, "maintain">) {
    this.#server = server;
    this.#peers = peers;
  }

  /**
   * Runs `task` on the member that must do it: the member to defragment, or the leader. The caller is already authorized.
   * @throws EtcdError `memberNotFound`, `noLeader`, the member's own error, `Unimplemented` if the member runs etcd, or
   *   `Unavailable` if it does not respond.
   */
  async run(task: MaintenanceTask): Promise<void> {
    const server = this.#server;
    if (task.kind === "move-leader" && !server.hasLeader) throw errors.noLeader();
    const id = task.kind === "defragment" ? task.memberId : server.raftStatus().leader;
    if (id === server.cluster.localId) return this.runHere(task);
    const member = server.cluster.member(id);
    if (member === undefined) throw errors.memberNotFound();
    try {
      await this.#peers.maintain(member, task);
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
    const server = this.#server;
    if (kind === "move-leader") {
      if (!server.isLeader) throw errors.notLeader();
      return server.moveLeader(memberId);
    }
    if (memberId !== server.cluster.localId) throw errors.memberNotFound();
    // A compaction that was requested through another member must free its pages here first.
    if (server.hasLeader) await new Promise<void>((resolve, reject) => server.linearizable(resolve, reject));
    await server.physicallyCompacted(server.store.compactRevision);
    await server.defragment();
  }
}
