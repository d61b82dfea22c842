/** Test fixture: an in-process member with Lock and Election clients. */
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import {
  startTestServer,
  type TestServer,
  type TestServerOptions,
} from "../../../../../test/framework/test-server.ts";
import {
  CampaignRequestSchema,
  CampaignResponseSchema,
  Election,
  LeaderRequestSchema,
  LeaderResponseSchema,
} from "../../../../codec/gen/v3electionpb/v3election_pb.ts";
import {
  Lock,
  LockRequestSchema,
  LockResponseSchema,
  UnlockRequestSchema,
  UnlockResponseSchema,
} from "../../../../codec/gen/v3lockpb/v3lock_pb.ts";
import type { GrpcHandler } from "../../../../transport/grpc.ts";
import { joinParts, LocalCall } from "../../../../transport/local/local-call.ts";
import { HealthStatus } from "../../health/health-status.ts";
import { createRoutes } from "../../services.ts";

export const bytes = (text: string) => new TextEncoder().encode(text);
export const text = (data: Uint8Array) => new TextDecoder().decode(data);

const anonymous = {
  metadata: { get: () => undefined, entries: () => [] },
  peer: { address: "127.0.0.1:1", secure: false },
};

/** A call that may still be in flight. */
export interface PendingCall<Response> {
  readonly response: Promise<Response>;
  /** The response or error message; undefined while the call is pending. */
  readonly outcome: () => Response | string | undefined;
  cancel(): void;
}

/** A server-streaming call that collects its responses. */
export class StreamCall extends LocalCall {
  readonly messages: Uint8Array[] = [];
  capacity = Number.POSITIVE_INFINITY;
  #drain = () => {};

  override write(message: Uint8Array): boolean {
    this.messages.push(message);
    return --this.capacity > 0;
  }

  override onDrain(callback: () => void): void {
    this.#drain = callback;
  }

  drain(capacity: number): void {
    this.capacity = capacity;
    this.#drain();
  }
}

export class ConcurrencyFixture {
  readonly server: TestServer;
  readonly routes: Map<string, GrpcHandler>;
  /** Auth token for subsequent calls. */
  token: string | undefined;

  private constructor(server: TestServer) {
    this.server = server;
    this.routes = createRoutes(server.server, new HealthStatus());
  }

  static async start(options: TestServerOptions = {}): Promise<ConcurrencyFixture> {
    return new ConcurrencyFixture(await startTestServer(options));
  }

  #caller() {
    const { token } = this;
    const metadata = { get: (name: string) => (name === "token" ? token : undefined), entries: () => [] };
    return { ...anonymous, metadata };
  }

  startCall<Input extends DescMessage, Output extends DescMessage>(
    path: string,
    [input, output]: readonly [Input, Output],
    request: MessageInitShape<Input>,
  ): PendingCall<MessageShape<Output>> {
    const call = new LocalCall(this.routes, { path, ...this.#caller() });
    void call.send(toBinary(input, create(input, request)));
    let outcome: MessageShape<Output> | string | undefined;
    const response = call.next().then((parts) => fromBinary(output, joinParts(parts!)));
    response.then(
      (message) => {
        outcome = message;
      },
      (error: Error) => {
        outcome = error.message;
      },
    );
    return { response, outcome: () => outcome, cancel: () => call.cancel() };
  }

  /** Like `startCall`, then runs the server until it is idle. */
  async call<Input extends DescMessage, Output extends DescMessage>(
    path: string,
    schemas: readonly [Input, Output],
    request: MessageInitShape<Input>,
  ): Promise<PendingCall<MessageShape<Output>>> {
    const pending = this.startCall(path, schemas, request);
    await this.run();
    return pending;
  }

  lock(name: string, lease: bigint) {
    const request = { name: bytes(name), lease };
    return this.call(`/${Lock.typeName}/Lock`, [LockRequestSchema, LockResponseSchema], request);
  }

  unlock(key: string) {
    const request = { key: bytes(key) };
    return this.call(`/${Lock.typeName}/Unlock`, [UnlockRequestSchema, UnlockResponseSchema], request);
  }

  campaign(name: string, lease: bigint, value: string) {
    const request = { name: bytes(name), lease, value: bytes(value) };
    const schemas = [CampaignRequestSchema, CampaignResponseSchema] as const;
    return this.call(`/${Election.typeName}/Campaign`, schemas, request);
  }

  leader(name: string) {
    const schemas = [LeaderRequestSchema, LeaderResponseSchema] as const;
    return this.call(`/${Election.typeName}/Leader`, schemas, { name: bytes(name) });
  }

  async observe(name: string): Promise<StreamCall> {
    const path = `/${Election.typeName}/Observe`;
    const call = new StreamCall(this.routes, { path, ...anonymous });
    void call.send(toBinary(LeaderRequestSchema, create(LeaderRequestSchema, { name: bytes(name) })));
    await this.run();
    return call;
  }

  async run(): Promise<void> {
    for (let i = 0; i < 5; i++) await this.server.run();
  }

  async grant(...ids: bigint[]): Promise<void> {
    for (const id of ids) await this.server.grant(id, 60);
  }

  /** Returns those of `names` that exist. */
  async keys(...names: string[]): Promise<string[]> {
    return names.filter((name) => this.server.get(name) !== undefined);
  }
}

/**
 * Returns the lock's key once it is held, the error message on failure, or undefined while the call waits.
 */
export function held(pending: PendingCall<MessageShape<typeof LockResponseSchema>>): string | undefined {
  const outcome = pending.outcome();
  return typeof outcome === "object" ? text(outcome.key) : outcome;
}
