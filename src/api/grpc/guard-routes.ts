/**
 * Checks that run before every handler: whether this member serves the method, and whether it has a
 * leader if the client requires one (clientv3.WithRequireLeader).
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import { electionTimeoutMs, type ReplicatedLog, type Timing } from "../../replication/log.ts";
import type {
  GrpcCall,
  GrpcHandler,
  SingleRequestHandler,
  StreamRequestHandler,
} from "../../transport/grpc.ts";
import type { ClientRequests, Kind } from "./client-requests.ts";
import type { LearnerServes } from "./method.ts";

export interface GuardedServer {
  /**
   * Fast path that skips all checks: the member is a voter, has a leader, and is not waiting for
   * authentication to be enabled.
   */
  readonly servesAll: boolean;
  readonly isLearner: boolean;
  readonly hasLeader: boolean;
  readonly log?: Pick<ReplicatedLog, "name" | "outage" | "isStuck">;
  readonly auth: { readonly isPendingEnable: boolean };
  readonly settings: Timing;
  readonly clock: Pick<Clock, "after">;
}

/** Streams that require a leader are closed after this many election timeouts without one. */
const timeoutsWithoutLeader = 3;

export class RouteGuard {
  readonly #server: GuardedServer;
  readonly #requests: ClientRequests;
  /** Streams whose clients require a leader. */
  readonly #streamsRequiringLeader = new Set<GrpcCall>();
  #watching = false;
  #pollsWithoutLeader = 0;

  constructor(server: GuardedServer, requests: ClientRequests) {
    this.#server = server;
    this.#requests = requests;
  }

  /** Number of monitored streams. */
  get watched(): number {
    return this.#streamsRequiringLeader.size;
  }

  /**
   * Wraps `handler` with the checks. `kind` is "stream" if the method streams in either direction.
   */
  guard(handler: GrpcHandler, learnerServes: LearnerServes, kind: Kind): GrpcHandler {
    return handler.kind === "single"
      ? this.#guardSingle(handler, learnerServes, kind)
      : this.#guardStream(handler, learnerServes);
  }

  #guardSingle(
    handler: SingleRequestHandler,
    learnerServes: LearnerServes,
    kind: Kind,
  ): SingleRequestHandler {
    const server = this.#server;
    return {
      kind: "single",
      onRequest: (call, message) => {
        this.#requests.count(call, kind);
        if (server.servesAll) handler.onRequest(call, message);
        else if (server.auth.isPendingEnable) call.fail(errors.unhealthy());
        else if (server.isLearner && !serves(learnerServes, message))
          call.fail(errors.notSupportedForLearner());
        else if (lacksLeader(server) && requiresLeader(call)) call.fail(errors.noLeader());
        else handler.onRequest(call, message);
      },
    };
  }

  #guardStream(handler: StreamRequestHandler, learnerServes: LearnerServes): StreamRequestHandler {
    return {
      kind: "stream",
      open: (call) => {
        this.#requests.count(call, "stream");
        const rejection = this.#streamRejection(call, learnerServes);
        if (rejection !== undefined) {
          call.fail(rejection);
          return { onMessage() {}, onHalfClose() {} };
        }
        if (requiresLeader(call)) this.#watch(call);
        return handler.open(call);
      },
    };
  }

  #streamRejection(call: GrpcCall, learnerServes: LearnerServes): EtcdError | undefined {
    const { isLearner, auth } = this.#server;
    if (auth.isPendingEnable) return errors.unhealthy();
    if (isLearner && learnerServes === "none") return errors.notSupportedForLearner();
    if (!requiresLeader(call)) return undefined;
    if (lacksLeader(this.#server)) return errors.noLeader();
    return missesEvents(this.#server, call) ? errors.unhealthy() : undefined;
  }

  #watch(call: GrpcCall): void {
    this.#streamsRequiringLeader.add(call);
    call.onCancel(() => this.#streamsRequiringLeader.delete(call));
    if (this.#watching) return;
    this.#watching = true;
    this.#pollsWithoutLeader = 0;
    this.#schedulePoll();
  }

  #schedulePoll(): void {
    this.#server.clock.after(electionTimeoutMs(this.#server.settings), () => {
      for (const call of this.#streamsRequiringLeader) {
        if (missesEvents(this.#server, call)) call.fail(errors.unhealthy());
        if (call.cancelled || call.isOver) this.#streamsRequiringLeader.delete(call);
      }
      this.#pollsWithoutLeader = this.#server.hasLeader ? 0 : this.#pollsWithoutLeader + 1;
      if (this.#pollsWithoutLeader >= timeoutsWithoutLeader && lacksLeader(this.#server)) {
        for (const call of this.#streamsRequiringLeader) call.fail(errors.noLeader());
        this.#streamsRequiringLeader.clear();
      }
      if (this.#streamsRequiringLeader.size > 0) this.#schedulePoll();
      else this.#watching = false;
    });
  }
}

function serves(learnerServes: LearnerServes, message: Uint8Array): boolean {
  if (typeof learnerServes === "string") return learnerServes === "all";
  return learnerServes(message);
}

const lacksLeader = (server: GuardedServer): boolean => !server.hasLeader && server.log?.outage !== "cluster";

/** Such a watch would be silent although the member has a leader. After `unhealthy`, clientv3 resumes it on another member. */
const missesEvents = ({ hasLeader, log }: GuardedServer, { path }: GrpcCall): boolean =>
  path === "/etcdserverpb.Watch/Watch" && hasLeader && log?.isStuck === true;

const requiresLeader = (call: GrpcCall): boolean => call.metadata.get("hasleader") === "true";
