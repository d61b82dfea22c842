/**
 * Checks that run before every handler: whether this member serves the method, and whether it can do so now.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { EtcdServerSettings } from "../../server/server-options.ts";
import type {
  GrpcCall,
  GrpcHandler,
  SingleRequestHandler,
  StreamRequestHandler,
} from "../../transport/grpc.ts";
import { passGetNow } from "../../transport/local/get-now.ts";
import type { ClientRequests, CountedCall, Kind } from "./client-requests.ts";
import type { LearnerServes, RpcMethod } from "./method.ts";
import { observePath, type RedirectingServer } from "./redirect/policy.ts";
import { Redirector } from "./redirect/redirector.ts";

export interface GuardedServer extends RedirectingServer {
  /**
   * Fast path that skips all checks: the member is a voter, has a leader and no impairment, and is not
   * waiting for authentication to be enabled.
   */
  readonly servesAll: boolean;
  readonly isLearner: boolean;
  readonly settings: RedirectingServer["settings"] & Pick<EtcdServerSettings, "auto">;
  readonly auth: RedirectingServer["auth"] & { readonly unavailableError: EtcdError | undefined };
}

export class RouteGuard {
  readonly #server: GuardedServer;
  readonly #requests: ClientRequests;
  readonly #redirector: Redirector;

  constructor(server: GuardedServer, requests: ClientRequests) {
    this.#server = server;
    this.#requests = requests;
    this.#redirector = new Redirector(server);
  }

  /**
   * Wraps `handler` with the checks. `kind` is "stream" if the method streams in either direction.
   */
  guard(handler: GrpcHandler, { learnerServes }: Pick<RpcMethod, "learnerServes">, kind: Kind): GrpcHandler {
    const ifSelfPromoting = this.#server.settings.auto === undefined ? "none" : "all";
    const rule = learnerServes === "if self-promoting" ? ifSelfPromoting : learnerServes;

    if (handler.kind === "stream") return this.#guardStream(handler, rule);
    return this.#guardSingle(handler, rule, kind);
  }

  #guardSingle(
    handler: SingleRequestHandler,
    learnerServes: LearnerServes,
    kind: Kind,
  ): SingleRequestHandler {
    const server = this.#server;
    const serve = (call: GrpcCall, message: Uint8Array) => {
      if (call.path === observePath) this.#redirector.monitor(call);
      handler.onRequest(call, message);
    };
    const wrapper: SingleRequestHandler = {
      kind: "single",
      onRequest: (call, message) => {
        this.#requests.count(call, kind);
        if (server.servesAll) serve(call, message);
        else if (server.auth.unavailableError) call.fail(server.auth.unavailableError);
        else if (server.isLearner && !serves(learnerServes, message))
          call.fail(errors.notSupportedForLearner());
        else this.#redirector.admitRequest(call, message, () => serve(call, message));
      },
    };
    const count = (call: CountedCall) => this.#requests.count(call, kind);
    return passGetNow(handler, wrapper, () => server.servesAll, count);
  }

  #guardStream(handler: StreamRequestHandler, learnerServes: LearnerServes): StreamRequestHandler {
    return {
      kind: "stream",
      open: (call) => {
        this.#requests.count(call, "stream");
        const error = this.#streamError(learnerServes);
        if (error !== undefined) call.fail(error);

        const isAdmitted = error === undefined && this.#redirector.admitStream(call);
        if (!isAdmitted) return { onMessage() {}, onHalfClose() {} };

        const stream = handler.open(call);
        this.#redirector.monitor(call, stream);
        return stream;
      },
    };
  }

  #streamError(learnerServes: LearnerServes): EtcdError | undefined {
    const { isLearner, auth } = this.#server;
    if (auth.unavailableError) return auth.unavailableError;
    if (isLearner && learnerServes === "none") return errors.notSupportedForLearner();
    return undefined;
  }
}

function serves(learnerServes: LearnerServes, message: Uint8Array): boolean {
  if (typeof learnerServes === "string") return learnerServes === "all";
  return learnerServes(message);
}
