import type { CallTimes, GrpcRoutes, OriginCheck, Peer } from "../grpc.ts";
import type { Http2Connection } from "../http2/connection.ts";
import type { RequestHead } from "../http2/request-head.ts";
import { Http2Stream } from "../http2/stream.ts";
import { Call } from "./call.ts";
import { CallRecords, type GrpcCounters } from "./call-records.ts";
import {
  type CallPlan,
  CallPlanner,
  type RejectedCallPlan,
  type Route,
  type ServiceContext,
} from "./plan.ts";
import { trailersOnly } from "./response-blocks.ts";

/** The gRPC part of a server: routes, their counters, and the settings shared by all calls. */
export class GrpcService implements ServiceContext {
  readonly routes: ReadonlyMap<string, Route>;
  readonly maxReceiveBytes: number;
  readonly counters: GrpcCounters;
  readonly onError: (cause: unknown) => void;
  readonly times: CallTimes | undefined;
  readonly checkOrigin: OriginCheck | undefined;
  readonly #planner: CallPlanner;

  constructor(options: {
    readonly routes: GrpcRoutes;
    readonly maxReceiveBytes: number;
    readonly onError: (cause: unknown) => void;
    /** Metrics for the same routes. Created if omitted. */
    readonly records?: CallRecords | undefined;
    readonly checkOrigin?: OriginCheck | undefined;
  }) {
    const records = options.records ?? new CallRecords(options.routes.keys());
    const routes = new Map<string, Route>();
    for (const [path, handler] of options.routes) {
      routes.set(path, { handler, ...records.methods.get(path)! });
    }
    this.routes = routes;
    this.counters = records.bytes;
    this.times = records.times;
    this.maxReceiveBytes = options.maxReceiveBytes;
    this.onError = options.onError;
    this.checkOrigin = options.checkOrigin;
    this.#planner = new CallPlanner(this);
  }

  plan(head: RequestHead, contentType: string, peer: Peer): CallPlan {
    return this.#planner.plan(head, contentType, peer);
  }

  createStream(connection: Http2Connection, id: number, head: RequestHead, plan: CallPlan): Http2Stream {
    if (plan.kind !== "call") return new RejectedCall(connection, id, head, plan);
    const call = new Call(connection, id, head, plan);
    void connection.account.identify(call);
    return call;
  }
}

/** A call that is rejected based on its headers alone. */
class RejectedCall extends Http2Stream<Http2Connection> {
  readonly #plan: RejectedCallPlan;

  constructor(connection: Http2Connection, id: number, head: RequestHead, plan: RejectedCallPlan) {
    super(connection, id, head);
    this.#plan = plan;
  }

  onOpen(): void {
    const { httpStatus, code, message } = this.#plan.rejection;
    this.sendHeaderBlock(trailersOnly(httpStatus, this.#plan.contentType, code, message), true);
  }

  onData(): void {}
  onRequestEnd(): void {}
  onAborted(): void {}
}
