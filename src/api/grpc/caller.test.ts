import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Caller } from "../../state/auth/caller.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { ProposalDone } from "../../state/requests/request-kind.ts";
import type { GrpcCall } from "../../transport/grpc.ts";
import {
  type AuthSource,
  asCaller,
  callerOf,
  checkNotStale,
  pinStreamStart,
  proposeFor,
  withCaller,
} from "./caller.ts";

/** A server whose auth revision advances before each of the first `changes` requests is applied. */
function changing(changes: number, tokenRevision: "now" | "then" = "now") {
  const state = { revision: 5 };
  const identify = (): Caller => ({
    username: "alice",
    authRevision: tokenRevision === "now" ? state.revision : 5,
  });
  const callers: (Caller | undefined)[] = [];
  const apply = (caller: Caller | undefined) => {
    if (callers.push(caller) <= changes) state.revision++;
    if (caller!.authRevision < state.revision) throw errors.authOldRevision();
  };
  const server = {
    auth: { enabled: true, state, identify, wallMs: () => 0 },
    propose(proposal: { caller?: Caller }, done: ProposalDone<unknown>) {
      try {
        apply(proposal.caller);
        done(undefined, "done");
      } catch (error) {
        done(error as EtcdError);
      }
    },
  } as unknown as AuthSource & Parameters<typeof proposeFor>[0];
  return { server, apply, revisions: () => callers.map((caller) => caller?.authRevision) };
}

const call = (cancelled = false) =>
  ({ metadata: new Map([["token", "t"]]), peer: {}, cancelled }) as unknown as GrpcCall;

function proposed(server: ReturnType<typeof changing>["server"], origin = call()): Promise<unknown> {
  const proposal = { kind: requestKinds.put, bytes: new Uint8Array(0), request: {} };
  return new Promise((resolve, reject) =>
    proposeFor(server, origin, proposal, (error, result) => (error ? reject(error) : resolve(result))),
  );
}

const isOld = { message: errors.authOldRevision.text };

describe("a request that races with a change of users or roles", () => {
  it("is retried at the current auth revision", async () => {
    const { server, revisions } = changing(3);
    assert.equal(await proposed(server), "done");
    assert.deepEqual(revisions(), [5, 6, 7, 8]);
  });

  it("is rejected without retry if the token has an old auth revision", async () => {
    const { server, revisions } = changing(1, "then");
    await assert.rejects(proposed(server), isOld);
    assert.deepEqual(revisions(), [5]);
  });

  it("is not retried after the client has cancelled", async () => {
    const { server, revisions } = changing(1);
    await assert.rejects(proposed(server, call(true)), isOld);
    assert.deepEqual(revisions(), [5]);
  });

  it("is retried for reads too, after synchronous and asynchronous failures", async () => {
    const later = changing(2);
    const work = async (caller: Caller | undefined) => {
      later.apply(caller);
      return "read";
    };
    assert.equal(await asCaller(later.server, call(), work), "read");
    assert.deepEqual(later.revisions(), [5, 6, 7]);
    const atOnce = changing(2);
    withCaller(atOnce.server, call(), (caller) => atOnce.apply(caller), assert.fail);
    assert.deepEqual(atOnce.revisions(), [5, 6, 7]);
  });

  it("does not return what it has read under the old roles", () => {
    const { server } = changing(0);
    checkNotStale(server, undefined);
    checkNotStale(server, { username: "alice", authRevision: 5 });
    assert.throws(() => checkNotStale(server, { username: "alice", authRevision: 4 }), isOld);
  });

  it("passes other errors through", async () => {
    const { server } = changing(0);
    const work = () => Promise.reject(errors.permissionDenied());
    await assert.rejects(asCaller(server, call(), work), { message: errors.permissionDenied.text });
  });
});

describe("an internal stream", () => {
  it("runs as the user that it acts for", () => {
    const { server } = changing(0);
    const stream = pinStreamStart(server, { ...call(), actsFor: "bob" });
    assert.deepEqual(callerOf(server, stream), { username: "bob", authRevision: 5 });
  });
});

describe("a client certificate", () => {
  it("identifies the caller, unless a gateway presents it for its own clients", () => {
    const identify = ({ commonName }: { commonName?: string }) =>
      commonName === undefined ? undefined : { username: commonName, authRevision: 5 };
    const server = { auth: { enabled: true, identify } } as unknown as AuthSource;
    const callWith = (...metadata: [string, string][]) =>
      ({ metadata: new Map(metadata), peer: { certificateCommonName: "root" } }) as unknown as GrpcCall;

    assert.deepEqual(callerOf(server, callWith()), { username: "root", authRevision: 5 });
    assert.equal(callerOf(server, callWith(["grpcgateway-accept", "*/*"])), undefined);
  });
});
